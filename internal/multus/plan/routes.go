// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package plan

import (
	"errors"
	"net/netip"
	"slices"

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

// requestedDefaultRoutes uses the pod's gateways. An empty list stands for the gateways that the network defines.
func (a *attachment) requestedDefaultRoutes() []route {
	var routes []route
	add := func(family, via netip.Addr) {
		r := route{To: netip.PrefixFrom(family, 0).Masked(), Via: via, Preferred: true}
		if !slices.Contains(routes, r) {
			routes = append(routes, r)
		}
	}
	switch {
	case len(a.Gateways) > 0:
		for _, gateway := range a.Gateways {
			add(gateway, gateway)
		}
	case a.joined != nil:
		for _, subnet := range a.joined.Spec.Subnets {
			// The route has no next hop, because the gateway depends on the subnet that the pod's node uses.
			if gateway, err := netip.ParseAddr(subnet.Gateway); err == nil {
				add(gateway, netip.Addr{})
			}
		}
	default:
		for _, r := range a.config.Routes {
			if r.To.Bits() == 0 {
				add(r.To.Addr(), r.Via)
			}
		}
	}
	return routes
}
