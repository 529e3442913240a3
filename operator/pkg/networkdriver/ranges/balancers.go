// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ranges

import (
	"net/netip"
	"slices"
	"time"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/balancers"
)

// addBalancers gives a view the LoadBalancer addresses that pods reach through eth0. A tenant can choose such an address,
// and must not be able to take a node, a gateway or a pod from other tenants that way. It returns false if it must be
// repeated soon, although no event may come.
func (f *Finder) addBalancers(next *view, networks []network, nodes int) (isFinal bool) {
	all, knowsServices := f.Balancers.Addresses(networks)
	candidates := candidatesOn(networks, next.exact.Nodes)
	all = all.Only(candidates.Contains)
	var before balancers.Addresses
	last := f.current.Load()
	if last != nil {
		before = last.balancers.Only(candidates.Contains)
	}
	f.hasCandidates.Store(!all.IsEmpty() || !before.IsEmpty())
	if !f.hasCandidates.Load() {
		next.knowsBalancers = knowsServices
		return true
	}
	ofPods, knowsPods := f.Allocated(func(addr netip.Addr) bool { return all.Has(addr) || before.Has(addr) })
	isFree := func(addr netip.Addr) bool { return !slices.Contains(ofPods, addr) }
	next.balancers = all.Only(isFree)
	next.knowsBalancers = knowsServices && knowsPods
	// The delay is only for changes of Services. A new node, gateway or pod gets its address back at once.
	before = before.Only(isFree)
	switch {
	case !next.knowsBalancers:
		return false // No event says that an empty list of Addresses has arrived.
	case last == nil || !last.knowsBalancers || before.Equal(next.balancers):
	case time.Now().Before(f.balancersDue):
		next.balancers = before
		return false
	default:
		f.balancersDue = time.Now().Add(time.Duration(nodes) * balancerDelay)
	}
	return true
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
