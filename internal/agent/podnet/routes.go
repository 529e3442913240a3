// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// kernelRoute returns the request for a resolved route. table is the link's table, or 0 for the main table.
func kernelRoute(r types.Route, index, table int) *netlink.Route {
	route := &netlink.Route{
		LinkIndex: index, Dst: netipx.PrefixIPNet(r.To), Gw: r.Via.AsSlice(), Table: cmp.Or(table, unix.RT_TABLE_MAIN),
		Priority: r.Metric, Family: familyOf(r.To.Addr()),
	}
	if r.OnLink {
		route.Flags = unix.RTNH_F_ONLINK
	}
	if !r.Via.IsValid() {
		route.Scope = netlink.SCOPE_LINK
	}
	switch {
	case r.Preferred:
		route.Table = preferredTable
	case table == 0 && r.To.Addr().Is6() && ipspec.IsMulticast(r.To):
		// The kernel has a route to ff00::/8 for each interface in the local table, which precedes the main table.
		route.Table, route.Priority = unix.RT_TABLE_LOCAL, cmp.Or(r.Metric, ipspec.SubnetMetricIPv6-1)
	}
	return route
}

func addRoute(pod *nic.Place, route *netlink.Route) error {
	err := pod.AddRoute(route)
	if errors.Is(err, unix.EHOSTUNREACH) && route.Family == netlink.FAMILY_V6 {
		// IPv6 refuses a next hop in the subnet if another route leads to a part of the subnet that contains the next
		// hop.
		route.Flags = unix.RTNH_F_ONLINK
		err = pod.AddRoute(route)
	}
	return err
}

// linkHasRoute reports whether the route's table has the route on the route's link.
func linkHasRoute(pod *nic.Place, route *netlink.Route) bool {
	found, err := pod.Routes(route.Family, route, netlink.RT_FILTER_OIF|netlink.RT_FILTER_TABLE)
	return err == nil && slices.ContainsFunc(found, func(r netlink.Route) bool {
		return r.Dst.String() == route.Dst.String() && r.Gw.Equal(route.Gw)
	})
}

// routeError describes the kernel's refusal of a route, and says what to write instead.
func routeError(r types.Route, err error) error {
	switch {
	case errors.Is(err, unix.EEXIST) && r.To.Bits() == 0 && !r.Preferred:
		return podConflict{fmt.Errorf("route to %s: the pod has one already; "+
			"write preferred: true to use this route instead, or metric: 2000 to add it as a fallback", r.To)}
	case errors.Is(err, unix.EEXIST):
		return podConflict{fmt.Errorf("route to %s: the pod has one already; give this route another metric", r.To)}
	case r.Via.IsValid() && isUnreachableGateway(err):
		return podConflict{fmt.Errorf("add route to %s via %s: %w; "+
			"choose a next hop that is a router on this link, and not on another interface of the pod", r.To, r.Via, err)}
	}
	return fmt.Errorf("add route to %s: %w", r.To, err)
}
