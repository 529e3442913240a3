// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// withPreferredRoutes returns a copy of the network with the claim's preferred routes. Each of those routes replaces
// the network's own preferred route to the same destination.
func withPreferredRoutes(n *types.Network, routes []types.Route) (*types.Network, error) {
	// The IPv4 routes of a network with DHCP become part of the lease.
	leased := func(r types.Route) bool { return n.DHCP != nil && r.To.Addr().Is4() }
	if !slices.ContainsFunc(routes, func(r types.Route) bool { return !leased(r) }) {
		return n, nil
	}
	var offer types.Offer
	if n.Offer != nil {
		offer = *n.Offer
	}
	routes = slices.Clone(routes)
	for i := range routes {
		r := &routes[i]
		if leased(*r) {
			continue
		}
		var subnets []types.Subnet
		for _, s := range offer.Subnets {
			if s.Prefix.Addr().Is4() == r.To.Addr().Is4() {
				subnets = append(subnets, s)
			}
		}
		if len(subnets) == 0 {
			return nil, problem.Errorf("routes[%d]: the network has no %s subnet for this node",
				i, types.FamilyOf(r.To.Addr())).
				Fix("remove the route")
		}
		r.OnLink = !slices.ContainsFunc(subnets, func(s types.Subnet) bool { return s.Prefix.Contains(r.Via) })
		for _, s := range subnets {
			_, applies := s.Route(*r)
			if !applies || ipspec.IsNetworkOrBroadcast(r.Via, s.Prefix) || (s.Certain && s.Addresses.Contains(r.Via)) {
				return nil, fmt.Errorf("routes[%d].via: must be the address of a router for subnet %s", i, s.Prefix)
			}
		}
	}
	offer.Routes = slices.Clone(offer.Routes)
	for _, r := range routes {
		isReplaced := func(own types.Route) bool { return own.Preferred && own.To == r.To }
		offer.Routes = slices.DeleteFunc(offer.Routes, isReplaced)
	}
	for _, r := range routes {
		if !leased(r) {
			offer.Routes = append(offer.Routes, r)
		}
	}
	joined := *n
	joined.Offer = &offer
	return &joined, nil
}

// withSubnetsOfRouters returns a copy of the network that allocates from the subnet of each route's router, if it has
// that subnet. Under Multus, a pod has an address in every subnet, so it can name any of their routers.
func withSubnetsOfRouters(n *types.Network, routes []types.Route) *types.Network {
	if n.Offer == nil {
		return n
	}
	joined := *n
	offer := *n.Offer
	for _, r := range routes {
		hasRouter := func(s types.Subnet) bool { return s.Prefix.Contains(r.Via) }
		if slices.ContainsFunc(offer.Subnets, hasRouter) {
			offer.Subnets = slices.DeleteFunc(slices.Clone(offer.Subnets), func(s types.Subnet) bool {
				return s.Prefix.Addr().Is4() == r.Via.Is4() && !hasRouter(s)
			})
		}
	}
	joined.Offer = &offer
	return &joined
}

// withoutAddresses returns a copy of the network without addresses. It is for the members of a bond other than the one
// that owns the bond's addresses.
func withoutAddresses(n *types.Network) *types.Network {
	member := *n
	member.Offer = nil
	member.Ranges = nil
	return &member
}

// needsUserspace reports whether the configuration has settings that only the pod's program can apply to the device.
func needsUserspace(config types.DeviceConfig, dev types.Device) bool {
	if config.Driver == "" && !dev.Link().IsZero() {
		return false
	}
	n := config.InPod()
	hasIPSettings := n != nil && (n.Offer != nil || len(n.Addresses) > 0 || len(n.Routes) > 0)
	return config.MTU() != 0 || hasIPSettings
}

// checkInterface refuses settings of the pod's interface that conflict with each other, the device or the node.
func (c *Checker) checkInterface(w *wanted) error {
	refusals := devicefit.Check(w.config, device.InfoOf(w.device).Fit())
	if err := refusals.About(devicefit.Addressing).Err(); err != nil {
		return permanentError{fmt.Errorf("request %q: %w", w.request, err)}
	}
	if err := refusals.About(devicefit.Parameters).Err(); err != nil {
		return permanentError{fmt.Errorf("request %q: parameters: %w", w.request, err)}
	}
	n := w.config.InPod()
	knowsCluster := c.KnowsCluster()
	if n == nil || w.config.Userspace || knowsCluster || w.config.CNISettings().ReplaceDefaultRoutes {
		return nil
	}
	routes := n.Routes
	if n.Offer != nil {
		routes = n.Offer.Routes
	}
	routes = slices.Concat(routes, w.config.PreferredLeaseRoutes())
	if slices.ContainsFunc(routes, func(r types.Route) bool { return r.Preferred }) || n.SLAAC != nil && n.SLAAC.DefaultRoute {
		return fmt.Errorf("request %q: routes: %w", w.request, clusterranges.ErrUnknown)
	}
	return nil
}
