// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netsettings

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// Route is a route in a pod.
type Route struct {
	// To is the destination, with no bit set beyond its prefix length.
	To netip.Prefix `json:"to"`
	// Via is the next hop, of the same family. In a resolved route, it is zero if the destination is on the link.
	Via netip.Addr `json:"via"`
	// Metric is the route's priority, 0 for the kernel's default.
	Metric int `json:"metric,omitempty"`
	// Preferred makes a default route take precedence over the default route of the pod's primary interface.
	Preferred bool `json:"preferred,omitempty"`
	// AlsoInMain copies a route of the device's own table to the main table. No parameter sets it.
	AlsoInMain bool `json:"alsoInMain,omitempty"`
	// OnLink is true if the next hop is on the link although it is outside the subnets. No parameter sets it.
	OnLink bool `json:"onLink,omitempty"`
	// Table is the routing table, or 0 for the device's usual one. Only the parameter cni can set it.
	Table int `json:"table,omitempty"`
}

// Resolve returns the resolved route for a device that has the given addresses and no gateway.
func (r Route) Resolve(addresses []netip.Prefix) Route {
	if r.Via.IsUnspecified() {
		r.Via = netip.Addr{}
	}
	isReached := (r.Via.Is6() && r.Via.IsLinkLocalUnicast()) ||
		slices.ContainsFunc(addresses, func(a netip.Prefix) bool { return ipspec.IsHost(r.Via, a) })
	r.OnLink = r.Via.IsValid() && !isReached
	return r
}

// Route resolves a network's route for a device in this subnet. A route without a next hop uses the gateway, except for
// multicast. Route returns false if the route is for the devices of other subnets: the next hop is in another subnet,
// this subnet has no gateway, or this subnet is the destination.
func (s Subnet) Route(r Route) (Route, bool) {
	switch {
	case s.Prefix.Addr().Is4() != r.To.Addr().Is4() || ipspec.IsSubnetRoute(r.To, r.Metric, s.Prefix):
		return r, false
	case r.Via.IsUnspecified() || (!r.Via.IsValid() && ipspec.IsMulticast(r.To)):
		return r.Resolve(nil), true
	case !r.Via.IsValid():
		r.Via = s.Gateway
		r.OnLink = !s.Prefix.Contains(s.Gateway)
		return r, r.Via.IsValid()
	}
	return r, r.OnLink || s.Prefix.Contains(r.Via)
}

// RouteKey identifies a route. A routing table has at most one route for each key.
type RouteKey struct {
	To     netip.Prefix
	Metric int // the kernel's value, which is never 0 for IPv6
}

// Key returns the route's key. Preferred routes have their own table, so their keys have negative metrics and differ
// from those of all other routes.
func (r Route) Key() RouteKey {
	if r.Preferred {
		return RouteKey{r.To, -1 - ipspec.Metric(r.To, r.Metric)}
	}
	return RouteKey{r.To, ipspec.Metric(r.To, r.Metric)}
}

// offeredRoute converts a network's route for [Subnet.Route]. subnets holds the subnets of all nodes, so that a
// route means the same on each node. An error starts with the field's name.
func offeredRoute(written v2alpha1.NetworkRoute, subnets []v2alpha1.NetworkSubnet) (Route, error) {
	route := Route{Metric: int(written.Metric), Preferred: written.Preferred}
	var err error
	route.To, err = ipspec.ParseDestination(written.To)
	if err != nil {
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
	route.Via, err = ipspec.ParseAddress(written.Via)
	if err != nil {
		return route, fmt.Errorf("via: %w", err)
	}
	route.OnLink = !slices.ContainsFunc(subnets, func(s v2alpha1.NetworkSubnet) bool {
		prefix, err := netip.ParsePrefix(s.CIDR)
		return err == nil && prefix.Contains(route.Via)
	})
	return route, nil
}

// routesWithoutSubnet returns the routes of a valid network in the families of DHCP and SLAAC. They have no next hop.
func routesWithoutSubnet(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) (routes []Route) {
	for _, r := range spec.Routes {
		if to, _ := ipspec.ParseDestination(r.To); (spec.DHCP != nil && to.Addr().Is4()) ||
			(spec.SLAAC != nil && to.Addr().Is6()) {
			routes = append(routes, Route{To: to, Metric: int(r.Metric)})
		}
	}
	return slices.Clip(routes)
}

// withPerNodeRoutes adds the routes through the gateway to the other nodes' prefixes. A route that the network lists
// takes precedence.
func withPerNodeRoutes(routes []Route, spec *v2alpha1.CiliumNetworkDriverNetworkSpec) []Route {
	for _, to := range spec.PerNodeRoutes() {
		route := Route{To: to}
		i := slices.IndexFunc(routes, func(listed Route) bool { return listed.Key() == route.Key() })
		if i < 0 {
			i = len(routes)
			routes = append(routes, route)
		}
		routes[i].AlsoInMain = spec.PolicyRouting != nil
	}
	return routes
}

// WithAddresses returns a copy of the network with the allocated addresses and the routes that follow from them.
// subnets[i] is the subnet of addrs[i].
func (n *Network) WithAddresses(addrs []netip.Prefix, subnets []Subnet) *Network {
	done := *n
	done.Offer = nil
	done.Addresses = addrs
	for _, route := range n.Offer.Routes {
		i := slices.IndexFunc(subnets, func(s Subnet) bool { return s.Prefix.Addr().Is4() == route.To.Addr().Is4() })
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
		route := Route{To: r.Dst, Via: r.NextHop}
		if !slices.ContainsFunc(done.Routes, func(listed Route) bool { return listed.Key() == route.Key() }) {
			done.Routes = append(done.Routes, route)
		}
	}
	return &done
}
