// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"cmp"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// The table of an address is firstSourceTable, plus tablesPerLink times its link's index, plus the address's position
// in its family. These numbers are below those of VRFs.
const firstSourceTable, tablesPerLink = 1 << 29, 1 << 6

func sourceTable(link, position int) int {
	return firstSourceTable + (link*tablesPerLink+position)%firstSourceTable
}

// sourceRouting returns how a link with the parameter cni routes by source address, or nil.
func sourceRouting(config types.DeviceConfig) *types.SourceRouting {
	if config.CNI.SourceRouting == nil && config.InPod().PolicyRouting {
		return &types.SourceRouting{}
	}
	return config.CNI.SourceRouting
}

// routeBySource gives each address of a link a rule and a table with those of the routes that the address can use.
func (p *plan) routeBySource(config types.DeviceConfig, routes []types.Route) {
	sbr := sourceRouting(config)
	positions := map[int]int{}
	for _, a := range p.addresses {
		family := familyOf(a.Addr())
		table := cmp.Or(sbr.Table, sourceTable(p.link.Index, positions[family]))
		positions[family]++
		if sbr.Table == 0 {
			p.fillSourceTable(table, a, routesOf(a, config, routes))
		}
		p.selectTable(table, a.Addr())
	}
	if sbr.Table == 0 && config.CNI.SourceRouting != nil {
		p.removeSubnetRoutes(sbr.KeepSubnetRoutes)
	}
}

// removeSubnetRoutes removes the kernel's routes from the main table. With withSource, routes that name the address as
// their source replace them.
func (p *plan) removeSubnetRoutes(withSource bool) {
	for _, a := range p.addresses {
		route := p.subnetRoute(unix.RT_TABLE_MAIN, a.Addr(), a.Masked())
		replacement := *route
		route.Protocol = unix.RTPROT_KERNEL
		replacement.Src = a.Addr().AsSlice()
		p.route(remove, route)
		if withSource {
			p.route(prepend, &replacement)
		}
	}
}

// routesOf returns the routes that one of a link's addresses can use, followed by the default routes of sbr.
func routesOf(own netip.Prefix, config types.DeviceConfig, routes []types.Route) []types.Route {
	all := config.InPod().Addresses
	usable := func(routes []types.Route) (kept []types.Route) {
		for _, r := range routes {
			hasNextHop := func(a netip.Prefix) bool { return a.Contains(r.Via) }
			if hasNextHop(own) || !slices.ContainsFunc(all, hasNextHop) {
				kept = append(kept, r)
			}
		}
		return kept
	}
	through := func(gateways []netip.Addr) (routes []types.Route) {
		for _, gateway := range gateways {
			routes = append(routes, types.Route{To: netip.PrefixFrom(gateway, 0).Masked(), Via: gateway}.Resolve(all))
		}
		return routes
	}
	routes = slices.Concat(usable(routes), through(sourceRouting(config).Gateways), usable(through(config.CNI.Gateways)))
	return slices.DeleteFunc(routes, func(r types.Route) bool { return r.To.Addr().Is4() != own.Addr().Is4() })
}

// fillSourceTable adds the routes for one of a link's addresses. Of two routes with the same key, the first one wins.
func (p *plan) fillSourceTable(table int, own netip.Prefix, routes []types.Route) {
	for _, a := range p.addresses {
		// In IPv6, the route to a subnet belongs to no particular address.
		if a == own || a.Addr().Is6() && own.Addr().Is6() {
			route := p.subnetRoute(table, a.Addr(), a.Masked())
			if a.Addr().Is6() {
				route.Priority = ipspec.SubnetMetricIPv6
			}
			p.route(addIfMissing, route)
		}
	}
	for _, r := range routes {
		p.route(addIfMissing, p.kernelRoute(r, table))
	}
}
