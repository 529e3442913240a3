// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ipam

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// offeredRoute converts a network's route for [types.Subnet.Route]. subnets holds the subnets of all nodes, so that a
// route means the same on each node. An error starts with the field's name.
func offeredRoute(written v2alpha1.NetworkRoute, subnets []v2alpha1.NetworkSubnet) (types.Route, error) {
	route := types.Route{Metric: int(written.Metric), Preferred: written.Preferred}
	var err error
	if route.To, err = ipspec.ParseDestination(written.To); err != nil {
		return route, fmt.Errorf("to: %w", err)
	}
	if written.Via == "" {
		hasGateway := slices.ContainsFunc(subnets, func(s v2alpha1.NetworkSubnet) bool {
			gateway, err := netip.ParseAddr(s.Gateway)
			return err == nil && gateway.Is4() == route.To.Addr().Is4()
		})
		if !hasGateway {
			route.Via = netip.PrefixFrom(route.To.Addr(), 0).Masked().Addr() // 0.0.0.0 or ::
		}
		return route, nil
	}
	if route.Via, err = ipspec.ParseAddress(written.Via); err != nil {
		return route, fmt.Errorf("via: %w", err)
	}
	route.OnLink = !slices.ContainsFunc(subnets, func(s v2alpha1.NetworkSubnet) bool {
		prefix, err := netip.ParsePrefix(s.CIDR)
		return err == nil && prefix.Contains(route.Via)
	})
	return route, nil
}

// routesWithoutSubnet returns the routes of a valid network in the families of DHCP and SLAAC. They have no next hop.
func routesWithoutSubnet(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) (routes []types.Route) {
	for _, r := range spec.Routes {
		if to, _ := ipspec.ParseDestination(r.To); spec.DHCP != nil && to.Addr().Is4() ||
			spec.SLAAC != nil && to.Addr().Is6() {
			routes = append(routes, types.Route{To: to, Metric: int(r.Metric)})
		}
	}
	return slices.Clip(routes)
}

// withPerNodeRoutes adds the routes through the gateway to the other nodes' prefixes. A route that the network lists
// takes precedence.
func withPerNodeRoutes(routes []types.Route, spec *v2alpha1.CiliumNetworkDriverNetworkSpec) []types.Route {
	for _, to := range spec.PerNodeRoutes() {
		route := types.Route{To: to}
		i := slices.IndexFunc(routes, func(listed types.Route) bool { return listed.Key() == route.Key() })
		if i < 0 {
			i, routes = len(routes), append(routes, route)
		}
		routes[i].AlsoInMain = spec.PolicyRouting != nil
	}
	return routes
}

// withAddresses returns a copy of the network with the allocated addresses and the routes that follow from them.
// subnets[i] is the subnet of addrs[i].
func withAddresses(n *types.Network, addrs []netip.Prefix, subnets []types.Subnet) *types.Network {
	done := *n
	done.Offer, done.Addresses = nil, addrs
	for _, route := range n.Offer.Routes {
		i := slices.IndexFunc(subnets, func(s types.Subnet) bool { return s.Prefix.Addr().Is4() == route.To.Addr().Is4() })
		if i < 0 {
			continue
		}
		if of, ok := subnets[i].Route(route); ok {
			done.Routes = append(done.Routes, of)
		}
	}
	if n.Offer.Derive == nil {
		return &done
	}
	var own []policyroute.Address
	for _, a := range addrs {
		own = append(own, policyroute.Address{Local: a.Addr(), PrefixLen: a.Bits()})
	}
	derived, _ := policyroute.Derive(*n.Offer.Derive, own)
	for _, r := range derived {
		// The kernel refuses a second route with the same key, so a route that the network lists takes precedence.
		route := types.Route{To: r.Dst, Via: r.NextHop}
		if !slices.ContainsFunc(done.Routes, func(listed types.Route) bool { return listed.Key() == route.Key() }) {
			done.Routes = append(done.Routes, route)
		}
	}
	return &done
}
