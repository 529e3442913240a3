// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// maxWanted limits the spares that are searched for one by one. maxSpares limits those that are kept of a list.
	maxWanted, maxSpares = 8, 32
	// missesPerList is after how many reads of taken addresses a node lists a block of a small subnet. Those reads have
	// then cost about as much as the list, whose other free addresses serve the next pods.
	missesPerList = 32
	// maxListedBits is the size of a small subnet. The pods of a larger one can be on thousands of nodes, and each list
	// makes the API server scan all addresses.
	maxListedBits = 12
	// sparesLifetime is how long the spares of a subnet outlast its last allocation.
	sparesLifetime = 24 * time.Hour
)

// spares remembers addresses of crowded subnets that were free when they were read, so that a pod does not wait for
// the search. Nothing is reserved: a spare is only a first choice, and another node may take it.
type spares struct {
	mu      sync.Mutex // guards subnets and its values
	subnets map[networkSubnet]*stock
	// used is notified after each allocation that calls for more spares.
	used concurrency.Signal
}

// stock holds the spares of one subnet.
type stock struct {
	// subnet is what the last allocation could choose from.
	subnet types.Subnet
	free   []netip.Addr
	// wanted grows with each allocation that finds no spare, up to the number of pods that start together.
	wanted int
	// isDue is true from an allocation until the search that follows it.
	isDue bool
	// misses counts the reads of taken addresses since the last list, and hits the latest reads of free ones in a row.
	misses, hits int
	usedAt       time.Time
}

// with calls use with the stock of a subnet.
func (s *spares) with(key networkSubnet, use func(*stock)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.subnets[key] == nil {
		maps.DeleteFunc(s.subnets, func(_ networkSubnet, k *stock) bool { return time.Since(k.usedAt) > sparesLifetime })
		s.subnets[key] = &stock{usedAt: time.Now()}
	}
	use(s.subnets[key])
}

// take removes a spare, or returns the zero address.
func (s *spares) take(key networkSubnet) (addr netip.Addr) {
	s.with(key, func(k *stock) {
		if len(k.free) > 0 {
			addr = k.free[0]
			k.free = k.free[1:]
		}
	})
	return addr
}

// discard drops spares that have turned out to be outdated.
func (s *spares) discard(key networkSubnet) {
	s.with(key, func(k *stock) {
		k.free = nil
		k.misses = 0
	})
}

// add keeps addresses that were found to be free.
func (s *spares) add(key networkSubnet, free ...netip.Addr) {
	s.with(key, func(k *stock) {
		for _, addr := range free {
			if len(k.free) < maxSpares && !slices.Contains(k.free, addr) {
				k.free = append(k.free, addr)
			}
		}
	})
}

// noteRead counts the read of one address. A subnet that has room again needs no spares.
func (s *spares) noteRead(key networkSubnet, isFree bool) {
	s.with(key, func(k *stock) {
		if !isFree {
			k.misses = k.misses + 1
			k.hits = 0
			return
		}
		k.hits++
		if k.hits >= crowdedAfter {
			k.misses = 0
			k.wanted = 0
		}
	})
}

// beginList reports whether the caller should list a block instead of reading more addresses.
func (s *spares) beginList(key networkSubnet) (isDue bool) {
	s.with(key, func(k *stock) {
		isDue = k.misses >= missesPerList && key.prefix.Addr().BitLen()-key.prefix.Bits() <= maxListedBits
		if isDue {
			k.misses = 0
		}
	})
	return isDue
}

// allocated asks for new spares if the subnet needs them. searched is true if the allocation had to search a crowded
// subnet itself.
func (s *spares) allocated(key networkSubnet, subnet types.Subnet, searched bool) {
	s.with(key, func(k *stock) {
		k.subnet = subnet
		k.usedAt = time.Now()
		if searched {
			k.wanted = min(k.wanted+1, maxWanted)
		}
		k.isDue = len(k.free) < k.wanted
		if k.isDue {
			s.used.Notify()
		}
	})
}

// takeDue returns the subnets that have had an allocation since their last search.
func (s *spares) takeDue() map[networkSubnet]types.Subnet {
	s.mu.Lock()
	defer s.mu.Unlock()
	due := map[networkSubnet]types.Subnet{}
	for key, k := range s.subnets {
		if k.isDue {
			due[key] = k.subnet
			k.isDue = false
		}
	}
	return due
}

func (s *spares) isShort(key networkSubnet) (short bool) {
	s.with(key, func(k *stock) { short = len(k.free) < k.wanted })
	return short
}
