// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// maxSplitRoutes limits a lease's routes after the cluster's ranges are cut out of them.
const maxSplitRoutes = 128

// wantedRoutes returns the claim's preferred routes, followed by the reply's routes if the network uses them.
func (r *reply) wantedRoutes(config types.DeviceConfig, address netip.Prefix, index int) ([]types.Route, error) {
	sent := r.routes(address, index)
	routes := config.PreferredLeaseRoutes()
	for i, route := range routes {
		route.Via = cmp.Or(route.Via, r.router(address, sent))
		if !route.Via.IsValid() {
			return nil, fmt.Errorf("server %s sent no router for the claim's preferred route, which has no via",
				ipv4(r.ServerIdentifier()))
		}
		routes[i] = route.Resolve([]netip.Prefix{address})
	}
	if config.Joined.DHCP.UseRoutes {
		routes = append(routes, sent...)
	}
	return routes, nil
}

// router returns the next hop of the default route among the routes, or else the reply's first usable router.
func (r *reply) router(address netip.Prefix, routes []types.Route) netip.Addr {
	for _, route := range routes {
		if route.To.Bits() == 0 {
			return route.Via
		}
	}
	for _, router := range r.Router() {
		if isNeighbour(address, ipv4(router)) {
			return ipv4(router)
		}
	}
	return netip.Addr{}
}

// routes returns the reply's routes that an interface with the given address and index can use. Classless routes
// replace the router option (RFC 3442).
func (r *reply) routes(address netip.Prefix, index int) (routes []types.Route) {
	sent := r.ClasslessStaticRoute()
	if sent == nil {
		all := netipx.PrefixIPNet(netip.PrefixFrom(netip.IPv4Unspecified(), 0))
		for _, router := range r.Router() {
			if !router.IsUnspecified() {
				sent = append(sent, &dhcpv4.Route{Dest: all, Router: router})
			}
		}
	}
	for _, s := range sent {
		bits, _ := s.Dest.Mask.Size()
		to := netip.PrefixFrom(ipv4(s.Dest.IP), bits).Masked()
		via := ipv4(s.Router)
		if !via.IsUnspecified() && !isNeighbour(address, via) { // without a router, the destination is on the segment
			continue
		}
		route := types.Route{To: to, Via: via, Metric: firstMetric + index}.Resolve([]netip.Prefix{address})
		if len(routes) < maxRoutes &&
			!slices.ContainsFunc(routes, func(r types.Route) bool { return r.To == route.To }) {
			routes = append(routes, route)
		}
	}
	return routes
}

// isNeighbour reports whether another host on the interface's L2 segment can have the address. It may be outside the
// subnet, as the router of a /32 lease is.
func isNeighbour(own netip.Prefix, addr netip.Addr) bool {
	if own.Contains(addr) {
		return addr != own.Addr() && ipspec.IsHost(addr, own)
	}
	return isRoutable(addr) || addr.IsLinkLocalUnicast()
}

// outsideCluster cuts the cluster's ranges out of the routes of the main table. A pod may have only a default route on
// eth0, so every other route would win, whatever its metric.
func (c *Client) outsideCluster(row *tables.DRAAllocation, routes []types.Route) (kept []types.Route) {
	if c.clusterCIDRs == nil || row.Config.Joined.PolicyRouting || row.Config.LinkSettings().VRF.Name != "" {
		return routes
	}
	var parts []types.Route
	// Where parts of two routes are equal, the more specific route must win.
	bySpecificity := func(a, b types.Route) int { return cmp.Compare(b.To.Bits(), a.To.Bits()) }
	for _, route := range slices.SortedStableFunc(slices.Values(routes), bySpecificity) {
		if route.To.Bits() == 0 || !slices.ContainsFunc(c.clusterCIDRs, route.To.Overlaps) {
			kept = append(kept, route)
			continue
		}
		var builder netipx.IPSetBuilder
		builder.AddPrefix(route.To)
		for _, cidr := range c.clusterCIDRs {
			builder.RemovePrefix(cidr)
		}
		rest, _ := builder.IPSet() // the prefix is valid
		for _, route.To = range rest.Prefixes() {
			parts = append(parts, route)
		}
	}
	for _, part := range parts {
		if len(kept) < maxSplitRoutes && !slices.ContainsFunc(kept, func(r types.Route) bool { return r.To == part.To }) {
			kept = append(kept, part)
		}
	}
	return kept
}
