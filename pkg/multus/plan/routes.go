// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package plan

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// route is an item of the claim parameter routes.
type route struct {
	To        netip.Prefix `json:"to"`
	Via       netip.Addr   `json:"via,omitzero"`
	Metric    int          `json:"metric,omitempty"`
	Preferred bool         `json:"preferred,omitempty"`
}

// routes returns the attachment's inline routes, with the default routes that the pod asks for.
func (a *attachment) routes() ([]route, error) {
	preferred := a.requestedDefaultRoutes()
	if len(preferred) == 0 {
		return nil, errors.New("default-route: the network has no gateway; name one in the annotation")
	}
	var routes []route
	for _, r := range a.config.Routes {
		if !slices.ContainsFunc(preferred, func(p route) bool { return p.To == r.To }) {
			routes = append(routes, inlineRoute(r))
		}
	}
	return append(routes, preferred...), nil
}

func inlineRoute(r types.Route) route {
	return route{To: r.To, Via: r.Via, Metric: r.Metric, Preferred: r.Preferred}
}

// requestedDefaultRoutes returns at most one route for each family. An empty list of gateways stands for the
// attachment's own default routes, or else for its gateways.
func (a *attachment) requestedDefaultRoutes() []route {
	var routes []route
	for _, gateway := range a.Gateways {
		routes = append(routes, defaultRoute(gateway, gateway))
	}
	if len(routes) > 0 {
		return routes
	}
	routes = a.ownDefaultRoutes()
	if len(routes) == 0 {
		routes = a.gatewayRoutes()
	}
	slices.SortStableFunc(routes, func(x, y route) int { return x.To.Compare(y.To) })
	return slices.CompactFunc(routes, func(x, y route) bool { return x.To == y.To })
}

func defaultRoute(family, via netip.Addr) route {
	return route{To: netip.PrefixFrom(family, 0).Masked(), Via: via, Preferred: true}
}

func (a *attachment) ownDefaultRoutes() (routes []route) {
	cni := a.cni()
	for _, r := range slices.Concat(a.config.Routes, cni.Routes) {
		if r.To.Bits() == 0 && r.Table == 0 {
			routes = append(routes, defaultRoute(r.To.Addr(), cmp.Or(r.Via, cni.Gateway(r.To.Addr()))))
		}
	}
	if a.joined == nil {
		return routes
	}
	for _, r := range a.joined.Spec.Routes {
		if to, err := ipspec.ParseDestination(r.To); err == nil && to.Bits() == 0 {
			via, _ := ipspec.ParseAddress(r.Via) // Without a next hop, the agent uses the gateway.
			routes = append(routes, defaultRoute(to.Addr(), via))
		}
	}
	return routes
}

// gatewayRoutes leaves a network's next hop open, because it depends on the node's subnet or on the lease.
func (a *attachment) gatewayRoutes() (routes []route) {
	for _, gateway := range a.config.CNISettings().Gateways {
		routes = append(routes, defaultRoute(gateway, gateway))
	}
	if a.joined == nil {
		return routes
	}
	if a.joined.Spec.DHCP != nil {
		routes = append(routes, defaultRoute(netip.IPv4Unspecified(), netip.Addr{}))
	}
	for _, subnet := range a.joined.Spec.Subnets {
		if subnet.Gateway != "" || (subnet.PerNode != nil && subnet.PerNode.GatewayOffset != nil) {
			routes = append(routes, defaultRoute(subnet.Prefix().Addr(), netip.Addr{}))
		}
	}
	return routes
}
