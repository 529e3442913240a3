// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package outdated

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

type route = claimdevices.Route

// addressing compares a device's addresses and routes with those that the agent would give it now. The test of
// "kubectl ndev pod" compares the result with the agent's own.
type addressing struct {
	record
	// network is the whole network, and own is the network as it is on the device's rail.
	network, own *networkSpec
	nodeLabels   func() labels.Set
}

func (a addressing) differences() (found []string) {
	var wanted []route
	for _, r := range a.own.Routes {
		if to, _ := ipspec.ParseDestination(r.To); a.own.DHCP != nil && to.Addr().Is4() ||
			a.own.SLAAC != nil && to.Addr().Is6() {
			wanted = append(wanted, route{To: to, Metric: int(r.Metric)})
		}
	}
	for _, address := range a.Joined.Addresses {
		subnet, problem := a.subnetOf(address)
		if problem != "" {
			found = append(found, fmt.Sprintf("its address %s %s", address, problem))
		}
		if subnet == nil { // Its routes would differ with any other address.
			return found
		}
		wanted = append(wanted, a.routesIn(subnet, address)...)
	}
	for family, is4 := range map[string]bool{"IPv4": true, "IPv6": false} {
		hasAddress := slices.ContainsFunc(a.Joined.Addresses, func(p netip.Prefix) bool { return p.Addr().Is4() == is4 })
		if !hasAddress && slices.ContainsFunc(a.own.Subnets, func(s v2alpha1.NetworkSubnet) bool {
			return s.Prefix().Addr().Is4() == is4 && a.selectsNode(&s, a.Joined.Lacks != family) &&
				(s.PerNode == nil || a.Joined.Lacks != family)
		}) {
			found = append(found, "it has no "+family+" address, but the network's subnets now give one")
		}
	}
	slices.Sort(found)
	var ofClaim []route
	_ = json.Unmarshal(a.Routes, &ofClaim) // It is empty if the claim has no routes.
	forAllBut := func(routes, others []route, format string) {
		for _, r := range routes {
			isClaims := r.Preferred && slices.ContainsFunc(ofClaim, func(own route) bool { return own.To == r.To })
			if !isClaims && !slices.Contains(others, r) {
				found = append(found, fmt.Sprintf(format, r))
			}
		}
	}
	forAllBut(a.Joined.Routes, wanted, "it has a %s, which the network no longer has")
	forAllBut(wanted, a.Joined.Routes, "it lacks the network's %s")
	return found
}

// selectsNode returns the fallback if the node's labels would decide, but are unknown.
func (a addressing) selectsNode(s *v2alpha1.NetworkSubnet, fallback bool) bool {
	if s.NodeSelector == nil {
		return true
	}
	set := a.nodeLabels()
	return set == nil && fallback || set != nil && s.Selects(set)
}

// subnetOf returns the subnet that has the address, or nil, and why a new pod could not have that address.
func (a addressing) subnetOf(address netip.Prefix) (_ *v2alpha1.NetworkSubnet, problem string) {
	for _, subnet := range a.own.Subnets {
		if !a.selectsNode(&subnet, true) || !ipspec.Covers(subnet.Prefix(), address.Masked()) {
			continue
		}
		if subnet.PerNode != nil {
			var err error
			if subnet, _, err = subnet.ForPrefix(a.nodePrefix(&subnet, address)); err != nil {
				continue
			}
		}
		if subnet.Prefix() != address.Masked() {
			continue
		}
		local := v2alpha1.CiliumNetworkDriverNetwork{Spec: *a.network}
		local.Spec.Subnets = []v2alpha1.NetworkSubnet{subnet}
		// A static IP may be outside the ranges, unless it is excluded or a gateway.
		isSpare := a.Joined.OutsideRanges && local.SpareAddresses(nil, nil).Contains(address.Addr())
		if !isSpare && !local.Spec.ManagedAddresses().Contains(address.Addr()) {
			problem = "is outside the network's ranges now"
		}
		return &subnet, problem
	}
	for _, s := range a.own.Subnets {
		if s.PerNode == nil && a.selectsNode(&s, true) && s.Prefix().Contains(address.Addr()) {
			return nil, fmt.Sprintf("has another prefix length than the subnet %s, so it may not reach new pods", s.Prefix())
		}
	}
	return nil, "is in none of the subnets that the network now has for its node"
}

// nodePrefix returns the node's prefix of a perNode subnet. A listed prefix can have a gateway of its own, which is no
// setting of the network.
func (a addressing) nodePrefix(subnet *v2alpha1.NetworkSubnet, address netip.Prefix) v2alpha1.NodePrefix {
	prefix := v2alpha1.NodePrefix{CIDR: address.Masked().String()}
	for _, r := range a.Joined.Routes {
		if subnet.Source() == v2alpha1.PrefixListed && r.Via.IsValid() && slices.Contains(a.own.PerNodeRoutes(), r.To) &&
			r.To.Contains(address.Addr()) {
			prefix.Gateway = r.Via.String()
		}
	}
	return prefix
}

// routesIn returns the routes that follow from an address in the subnet.
func (a addressing) routesIn(subnet *v2alpha1.NetworkSubnet, address netip.Prefix) (routes []route) {
	isListed := func(to netip.Prefix) bool {
		return slices.ContainsFunc(a.own.Routes, func(r v2alpha1.NetworkRoute) bool {
			listed, _ := ipspec.ParseDestination(r.To)
			return listed == to && !r.Preferred && ipspec.Metric(to, int(r.Metric)) == ipspec.Metric(to, 0)
		})
	}
	for _, r := range a.own.Routes {
		if resolved, applies := a.resolve(r, subnet); applies {
			routes = append(routes, resolved)
		}
	}
	gateway, _ := netip.ParseAddr(subnet.Gateway)
	for _, to := range a.own.PerNodeRoutes() {
		if gateway.IsValid() && to.Addr().Is4() == gateway.Is4() && !isListed(to) && to != subnet.Prefix() {
			routes = append(routes, route{To: to, Via: gateway})
		}
	}
	if p := a.network.PolicyRouting; p != nil && p.Derive != nil {
		derived, _ := policyroute.Derive(
			policyroute.Config{NexthopOffset: p.Derive.NexthopNetAddrOffset, DstPrefixLen: int(p.Derive.RouteDstPrefixLen)},
			[]policyroute.Address{{Local: address.Addr(), PrefixLen: address.Bits()}})
		for _, r := range derived {
			if !slices.ContainsFunc(routes, func(listed route) bool {
				return listed.To == r.Dst && listed.Metric == 0 && !listed.Preferred
			}) {
				routes = append(routes, route{To: r.Dst, Via: r.NextHop})
			}
		}
	}
	return routes
}

// resolve returns a network's route as a device in the subnet gets it, if it does.
func (a addressing) resolve(written v2alpha1.NetworkRoute, subnet *v2alpha1.NetworkSubnet) (_ route, applies bool) {
	r, prefix := route{Metric: int(written.Metric), Preferred: written.Preferred}, subnet.Prefix()
	r.To, _ = ipspec.ParseDestination(written.To)
	r.Via, _ = ipspec.ParseAddress(written.Via)
	anySubnet := func(test func(v2alpha1.NetworkSubnet) bool) bool {
		return test(*subnet) || slices.ContainsFunc(a.network.Subnets, test)
	}
	hasGateway := anySubnet(func(s v2alpha1.NetworkSubnet) bool {
		return s.Gateway != "" && s.Prefix().Addr().Is4() == r.To.Addr().Is4()
	})
	switch {
	case prefix.Addr().Is4() != r.To.Addr().Is4() || ipspec.IsSubnetRoute(r.To, r.Metric, prefix):
		return r, false
	case r.Via.IsUnspecified() || !r.Via.IsValid() && (!hasGateway || ipspec.IsMulticast(r.To)):
		r.Via = netip.Addr{}
		return r, true
	case !r.Via.IsValid():
		r.Via, _ = netip.ParseAddr(subnet.Gateway)
		return r, r.Via.IsValid()
	}
	return r, prefix.Contains(r.Via) || !anySubnet(func(s v2alpha1.NetworkSubnet) bool { return s.Prefix().Contains(r.Via) })
}
