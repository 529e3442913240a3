// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ranges

import (
	"net/netip"
	"slices"
	"time"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/balancers"
)

// addBalancers completes a view. It returns false if that must be repeated soon, although no event may come.
func (f *Finder) addBalancers(next *view, networks []network, nodes int) (isFinal bool) {
	next.balancers, next.knowsBalancers = f.keptBalancers(next.exact.Nodes, networks)
	last := f.current.Load()
	switch {
	case !next.knowsBalancers:
		return !f.hasCandidates.Load() // No event says that an empty list of Addresses has arrived.
	case last == nil || !last.knowsBalancers || last.balancers.Equal(next.balancers):
	case time.Now().Before(f.balancersDue):
		next.balancers = last.balancers
		return false
	default:
		f.balancersDue = time.Now().Add(time.Duration(nodes) * balancerDelay)
	}
	return true
}

// keptBalancers returns the LoadBalancer addresses that pods reach through eth0. A tenant can choose such an address,
// and must not be able to take a node, a gateway or a pod from other tenants that way.
func (f *Finder) keptBalancers(nodes []netip.Addr, networks []network) (_ balancers.Addresses, isKnown bool) {
	all, isKnown := f.Balancers.Addresses(networks)
	candidates := all.Only(candidatesOn(networks, nodes).Contains)
	f.hasCandidates.Store(!candidates.IsEmpty())
	if candidates.IsEmpty() {
		return candidates, isKnown
	}
	ofPods, knowsPods := f.Allocated(candidates.Has)
	return candidates.Only(func(addr netip.Addr) bool { return !slices.Contains(ofPods, addr) }), isKnown && knowsPods
}

// candidatesOn returns the addresses that can be on the networks, without nodes and gateways. Other Services then
// cause no write.
func candidatesOn(networks []network, nodes []netip.Addr) *netipx.IPSet {
	var candidates netipx.IPSetBuilder
	var gateways []string
	for i := range networks {
		spec := &networks[i].Spec
		if spec.DHCP != nil || !spec.HasAddresses() {
			candidates.AddPrefix(netip.PrefixFrom(netip.IPv4Unspecified(), 0))
		}
		if spec.SLAAC != nil || !spec.HasAddresses() {
			candidates.AddPrefix(netip.PrefixFrom(netip.IPv6Unspecified(), 0))
		}
		for _, subnet := range spec.Subnets {
			candidates.AddPrefix(subnet.Prefix())
			gateways = append(gateways, subnet.Gateway)
		}
		for _, route := range spec.Routes {
			gateways = append(gateways, route.Via)
		}
	}
	for _, text := range gateways {
		if gateway, err := netip.ParseAddr(text); err == nil {
			candidates.Remove(gateway)
		}
	}
	for _, node := range nodes {
		candidates.Remove(node)
	}
	set, _ := candidates.IPSet() // It leaves out invalid subnets, which the condition Ready reports.
	return set
}
