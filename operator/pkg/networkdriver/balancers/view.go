// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package balancers

import (
	"cmp"
	"net/netip"
	"slices"
	"sort"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/summaries"
)

type network = v2alpha1.CiliumNetworkDriverNetwork

// view is what the operator knows at one time. It is immutable.
type view struct {
	// balancers has one entry for each address of a LoadBalancer Service, in ascending order.
	balancers []entry
	// inClaims lists, by network, those of the addresses that a claim's status reports, in ascending order.
	inClaims         map[string][]netip.Addr
	services, claims summaries.Access
}

func newView(services, claims *store) view {
	v := view{inClaims: map[string][]netip.Addr{}}
	v.balancers, v.services = entriesOf(services)
	v.balancers = sortedByAddress(v.balancers)
	var devices []entry
	devices, v.claims = entriesOf(claims)
	devices = slices.DeleteFunc(devices, func(e entry) bool { return !v.has(e.addr) })
	slices.SortFunc(devices, compare)
	for _, e := range devices {
		v.inClaims[e.group] = append(v.inClaims[e.group], e.addr)
	}
	return v
}

func compare(a, b entry) int { return cmp.Or(a.addr.Compare(b.addr), cmp.Compare(a.group, b.group)) }

// sortedByAddress sorts the entries in place, and keeps one for each address.
func sortedByAddress(entries []entry) []entry {
	slices.SortFunc(entries, compare)
	return slices.CompactFunc(entries, func(a, b entry) bool { return a.addr == b.addr })
}

// from returns the balancers that are not below an address.
func (v view) from(addr netip.Addr) []entry {
	return v.balancers[sort.Search(len(v.balancers), func(i int) bool { return !v.balancers[i].addr.Less(addr) }):]
}

func (v view) has(addr netip.Addr) bool {
	rest := v.from(addr)
	return len(rest) > 0 && rest[0].addr == addr
}

func (v view) within(subnet netip.Prefix) []entry {
	rest := v.from(subnet.Addr())
	return rest[:sort.Search(len(rest), func(i int) bool { return !subnet.Contains(rest[i].addr) })]
}

// inSubnets returns the balancers that the network would allocate automatically, and the others in its subnets. Both
// are in ascending order.
func (v view) inSubnets(n *network) (automatic, others []entry) {
	for i := range n.Spec.Subnets {
		inside := v.within(n.Spec.Subnets[i].Prefix())
		if len(inside) == 0 {
			continue
		}
		dynamic, err := n.Spec.Addresses(i)
		if err != nil {
			continue // The condition Ready reports an invalid subnet.
		}
		for _, e := range inside {
			if dynamic.Contains(e.addr) {
				automatic = append(automatic, e)
			} else {
				others = append(others, e)
			}
		}
	}
	return sortedByAddress(automatic), sortedByAddress(others)
}

// needsClaims reports whether the network's devices can have a balancer's address without an Address object. They get
// such addresses from DHCP or SLAAC, or from their claim if the network has no subnets.
func (v view) needsClaims(n *network) bool {
	return len(v.balancers) > 0 && (n.Spec.DHCP != nil || n.Spec.SLAAC != nil || len(n.Spec.Subnets) == 0)
}

// differsFor reports whether the network's status may differ between two views.
func (v view) differsFor(n *network, other view) bool {
	if v.services != other.services || v.needsClaims(n) != other.needsClaims(n) {
		return true
	}
	if v.needsClaims(n) && (v.claims != other.claims || !slices.Equal(v.inClaims[n.Name], other.inClaims[n.Name])) {
		return true
	}
	for _, s := range n.Spec.Subnets {
		if !slices.Equal(v.within(s.Prefix()), other.within(s.Prefix())) {
			return true
		}
	}
	return false
}
