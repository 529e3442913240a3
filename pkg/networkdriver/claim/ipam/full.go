// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// fullMemory is how long a subnet that had no free address is searched only by listing blocks. Otherwise, each
	// search would repeat all probes.
	fullMemory = time.Minute
	// sharedSearch is how long a search that found nothing also answers the node's other claims. The cost of a full
	// subnet then does not grow with the pods that wait. It is shorter than the pause between a claim's attempts.
	sharedSearch = 500 * time.Millisecond
)

type networkSubnet struct {
	network string
	prefix  netip.Prefix
}

// fullSubnets remembers the subnets that recently had few or no free addresses. The zero value is empty.
type fullSubnets struct {
	mu       sync.Mutex // guards searches
	searches map[networkSubnet]search
}

// search says when a subnet was searched, and which of its addresses the claim could have had. Without addresses,
// the search answers no other claim.
type search struct {
	at        time.Time
	addresses *netipx.IPSet
}

// choices returns the addresses that the claim gets if they have no object. It returns nil if that also depends on
// other networks.
func (a *allocation) choices(subnet types.Subnet) *netipx.IPSet {
	if a.network.Offer.NeedsOverlapCheck {
		return nil
	}
	return withoutBalancers(a.network.Offer, subnet).Addresses
}

func (f *fullSubnets) add(key networkSubnet, addresses *netipx.IPSet) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.searches, func(_ networkSubnet, s search) bool { return time.Since(s.at) >= fullMemory })
	if f.searches == nil {
		f.searches = map[networkSubnet]search{}
	}
	f.searches[key] = search{time.Now(), addresses}
}

func (f *fullSubnets) last(key networkSubnet) search {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.searches[key]
}

func (f *fullSubnets) has(key networkSubnet) bool { return time.Since(f.last(key).at) < fullMemory }

// justSearched reports whether a search of the same addresses has just ended.
func (f *fullSubnets) justSearched(key networkSubnet, addresses *netipx.IPSet) bool {
	s := f.last(key)
	return time.Since(s.at) < sharedSearch && s.addresses != nil && addresses != nil && s.addresses.Equal(addresses)
}

// released makes the next claim search the address's subnet again.
func (f *fullSubnets) released(address *v2alpha1.CiliumNetworkDriverAddressSpec) {
	addr, _ := netip.ParseAddr(address.Address) // The CRD's schema rejects an invalid one.
	f.mu.Lock()
	defer f.mu.Unlock()
	for key, s := range f.searches {
		if key.network == address.Network && key.prefix.Contains(addr) {
			f.searches[key] = search{at: s.at}
		}
	}
}
