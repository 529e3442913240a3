// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package balancers

import (
	"context"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

// Addresses are the addresses of LoadBalancer Services at one time. They are immutable.
type Addresses struct{ entries []entry }

// Addresses returns those that no claim reports. isKnown is false while the Services, or the claims that the networks
// need, are not listed for a cause that may end by itself.
func (t *Tracker) Addresses(networks []network) (_ Addresses, isKnown bool) {
	v := t.current.Load()
	if v == nil || v.services.MayRecover() {
		return Addresses{}, false
	}
	needsClaims := slices.ContainsFunc(networks, func(n network) bool { return v.needsClaims(&n) })
	if needsClaims && !v.claims.IsSettled() {
		return Addresses{}, false
	}
	ofPods := map[netip.Addr]bool{}
	for _, addrs := range v.inClaims {
		for _, addr := range addrs {
			ofPods[addr] = true
		}
	}
	return Addresses{v.balancers}.Only(func(addr netip.Addr) bool { return !ofPods[addr] }), true
}

// Only returns the addresses that pass the test.
func (a Addresses) Only(test func(netip.Addr) bool) Addresses {
	entries := slices.Clone(a.entries)
	return Addresses{slices.DeleteFunc(entries, func(e entry) bool { return !test(e.addr) })}
}

// Has reports whether the address is among them.
func (a Addresses) Has(addr netip.Addr) bool { return view{balancers: a.entries}.has(addr) }

// IsEmpty reports whether there is no address.
func (a Addresses) IsEmpty() bool { return len(a.entries) == 0 }

// OnChange calls react whenever [Tracker.Addresses] may have a new result, until the context ends.
func (t *Tracker) OnChange(ctx context.Context, react func()) {
	for changed := t.published.Changed(); ; changed = t.published.Changed() {
		react()
		if !concurrency.Wait(ctx, changed) {
			return
		}
	}
}

// Within returns at most limit of the addresses in the subnets, in ascending order.
func (a Addresses) Within(subnets []netip.Prefix, limit int) (addrs []netip.Addr) {
	var inside []entry
	for _, subnet := range subnets {
		inside = append(inside, view{balancers: a.entries}.within(subnet)...)
	}
	for _, e := range fairShare(sortedByAddress(inside), limit) {
		addrs = append(addrs, e.addr)
	}
	return addrs
}

// Equal reports whether both have the same addresses in the same namespaces.
func (a Addresses) Equal(other Addresses) bool { return slices.Equal(a.entries, other.entries) }
