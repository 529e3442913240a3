// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// The table of an address is firstSourceTable, plus tablesPerLink times its link's index, plus the address's position
// in its family. These numbers are below those of VRFs.
const firstSourceTable, tablesPerLink = 1 << 29, 1 << 6

// sourceRouting returns how a link with the parameter cni routes by source address, or nil.
func sourceRouting(config types.DeviceConfig) *types.SourceRouting {
	if config.CNI.SourceRouting == nil && config.InPod().PolicyRouting {
		return &types.SourceRouting{}
	}
	return config.CNI.SourceRouting
}

// routeBySource gives each address of a link a rule and a table with those of the routes that the address can use.
func routeBySource(pod *nic.Place, index int, config types.DeviceConfig, routes []types.Route) error {
	sbr, addresses := sourceRouting(config), config.InPod().Addresses
	positions := map[int]int{}
	for _, a := range addresses {
		family := familyOf(a.Addr())
		table := cmp.Or(sbr.Table, firstSourceTable+(index*tablesPerLink+positions[family])%firstSourceTable)
		positions[family]++
		if sbr.Table == 0 {
			if err := fillSourceTable(pod, index, table, a, addresses, routesOf(a, config, routes)); err != nil {
				return err
			}
		}
		if err := selectTable(pod, index, table, a.Addr()); err != nil {
			return err
		}
	}
	if sbr.Table != 0 || config.CNI.SourceRouting == nil {
		return nil
	}
	return removeSubnetRoutes(pod, index, addresses, sbr.KeepSubnetRoutes)
}

// removeSubnetRoutes removes the kernel's routes from the main table. With withSource, routes that name the address as
// their source replace them.
func removeSubnetRoutes(pod *nic.Place, index int, addresses []netip.Prefix, withSource bool) error {
	for _, a := range addresses {
		route := subnetRoute(index, unix.RT_TABLE_MAIN, a.Addr(), a.Masked())
		route.Protocol = unix.RTPROT_KERNEL
		err := pod.DeleteRoute(route)
		if err == nil && withSource {
			route.Protocol, route.Src = unix.RTPROT_BOOT, a.Addr().AsSlice()
			err = ignoreExisting(pod.PrependRoute(route))
		}
		if err != nil {
			return fmt.Errorf("move the route to %s out of the main table: %w", a.Masked(), err)
		}
	}
	return nil
}

// routesOf returns the routes that one of a link's addresses can use, followed by the default routes of sbr.
func routesOf(own netip.Prefix, config types.DeviceConfig, routes []types.Route) []types.Route {
	all := config.InPod().Addresses
	usable := func(routes []types.Route) []types.Route {
		return slices.DeleteFunc(slices.Clone(routes), func(r types.Route) bool {
			hasNextHop := func(a netip.Prefix) bool { return a.Contains(r.Via) }
			return !hasNextHop(own) && slices.ContainsFunc(all, hasNextHop)
		})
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
func fillSourceTable(pod *nic.Place, index, table int, own netip.Prefix, all []netip.Prefix,
	routes []types.Route) error {
	for _, a := range all {
		// In IPv6, the route to a subnet belongs to no particular address.
		if a == own || a.Addr().Is6() && own.Addr().Is6() {
			route := subnetRoute(index, table, a.Addr(), a.Masked())
			if a.Addr().Is6() {
				route.Priority = ipspec.SubnetMetricIPv6
			}
			if err := ignoreExisting(pod.AddRoute(route)); err != nil {
				return fmt.Errorf("add route to %s to table %d: %w", a.Masked(), table, err)
			}
		}
	}
	for _, r := range routes {
		if err := ignoreExisting(addRoute(pod, kernelRoute(r, index, table))); err != nil {
			return routeError(r, err)
		}
	}
	return nil
}
