// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dad

import (
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"
)

// A host that answers every probe must not be able to use up a network's addresses, or to keep the agent busy.
const (
	// foreignTime is how long the agent remembers that another host has an address.
	foreignTime = 10 * time.Minute
	// maxForeign is how many such addresses the agent remembers for one network.
	maxForeign = 64
)

// foreignAddresses remembers, in memory only, the addresses that other hosts have. It is consulted only for the
// replacement of an address, so it never keeps a pod from getting its first address.
type foreignAddresses struct {
	mu      sync.Mutex // guards expires
	expires map[foreignAddress]answer
}

// answer is the host that has answered for an address, and the time until which that counts.
type answer struct {
	host  string
	until time.Time
}

type foreignAddress struct {
	network string
	addr    netip.Addr
}

// add remembers an address and returns all remembered addresses of its network. It returns false if the network has too
// many of them.
func (f *foreignAddresses) add(network string, c Conflict) (all []netip.Addr, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	addr := c.Address
	maps.DeleteFunc(f.expires, func(_ foreignAddress, a answer) bool { return !now.Before(a.until) })
	for known := range f.expires {
		if known.network == network && known.addr != addr {
			all = append(all, known.addr)
		}
	}
	if len(all) >= maxForeign {
		return nil, false
	}
	if f.expires == nil {
		f.expires = map[foreignAddress]answer{}
	}
	f.expires[foreignAddress{network, addr}] = answer{c.MAC.String(), now.Add(foreignTime)}
	return append(all, addr), true
}

// countOf returns how many of the network's remembered addresses the host has.
func (f *foreignAddresses) countOf(network string, host net.HardwareAddr) (count int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for known, a := range f.expires {
		if known.network == network && a.host == host.String() {
			count++
		}
	}
	return count
}
