// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dad

import (
	"maps"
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
	expires map[foreignAddress]time.Time
}

type foreignAddress struct {
	network string
	addr    netip.Addr
}

// add remembers an address and returns all remembered addresses of its network. It returns false if the network has too
// many of them.
func (f *foreignAddresses) add(network string, addr netip.Addr) (all []netip.Addr, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(f.expires, func(_ foreignAddress, expires time.Time) bool { return !now.Before(expires) })
	for known := range f.expires {
		if known.network == network && known.addr != addr {
			all = append(all, known.addr)
		}
	}
	if len(all) >= maxForeign {
		return nil, false
	}
	if f.expires == nil {
		f.expires = map[foreignAddress]time.Time{}
	}
	f.expires[foreignAddress{network, addr}] = now.Add(foreignTime)
	return append(all, addr), true
}
