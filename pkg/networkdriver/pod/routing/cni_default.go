// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
)

// Under Multus, a pod whose default route leaves eth0 loses the cluster. Here, a copy of the default route of eth0
// serves the cluster's ranges and the replies from the addresses of eth0. The copy and its rules do not refer to the
// device, so they stay until the pod is deleted.
//
// Cilium changes the MTU of that route only in the main table, which may no longer have it: Multus removes it, and
// IPv6 merges it with the device's into a multipath route, which Cilium skips. The copy then keeps its distance from
// the MTU of eth0. Its metric is overheadMetric plus that distance, which is the overhead of a tunnel.
const (
	primaryTable   = firstSourceTable - 1
	overheadMetric = 1 << 21
)

const (
	// maxOverhead is more than a tunnel and encryption need together.
	maxOverhead = 200
	// highestMTU is the kernel's limit for a route.
	highestMTU = 65520
)

// takeDefaultRoute prepares the main table for a device's default route. If exclusively is true, it removes the default
// routes of eth0 in both families, as Multus does.
func (p *plan) takeDefaultRoute(eth0 primary, cluster *netipx.IPSet, exclusively bool) {
	for _, family := range eth0.families {
		routes := eth0.defaultRoutes(family, unix.RT_TABLE_MAIN)
		if len(routes) == 0 {
			continue
		}
		p.route(addIfMissing, new(eth0.copyOfDefault(routes[0])))
		p.rules = append(p.rules, specificRule(family, primaryStage))
		p.rules = append(p.rules, clusterRules(cluster, family, primaryStage, primaryTable)...)
		for _, r := range routes {
			if exclusively {
				p.route(remove, &r)
			}
		}
	}
}

func (eth0 primary) defaultRoutes(family, table int) []netlink.Route {
	return slices.DeleteFunc(slices.Clone(eth0.routes),
		func(r netlink.Route) bool { return r.Family != family || r.Table != table || !isDefault(r) })
}

// copyOfDefault returns the route for primaryTable. r is the default route of eth0, or an earlier copy.
func (eth0 primary) copyOfDefault(r netlink.Route) netlink.Route {
	overhead := 0
	switch {
	case r.MTU == 0:
	case r.Table != primaryTable:
		overhead = max(0, eth0.mtu-r.MTU)
	default:
		overhead = r.Priority - overheadMetric
		if overhead < 0 { // Release 0.8.0 has kept the original's metric.
			overhead = eth0.mtu - r.MTU
			if overhead < 0 || overhead > maxOverhead { // The MTU has changed since.
				overhead = maxOverhead
			}
		}
		lowest := map[int]int{netlink.FAMILY_V4: 68, netlink.FAMILY_V6: 1280}[r.Family]
		r.MTU = min(max(eth0.mtu-overhead, lowest), highestMTU)
	}
	r.Table = primaryTable
	r.Priority = overheadMetric + overhead
	return r
}

// planDefaultRoutes updates the default routes of eth0 in a pod whose device has taken one. It also updates
// the argument eth0.
func (u *update) planDefaultRoutes(lister *routeLister, eth0 *primary) error {
	for _, family := range eth0.families {
		copies := eth0.defaultRoutes(family, primaryTable)
		if len(copies) == 0 {
			continue
		}
		wanted := eth0.copyOfDefault(append(eth0.defaultRoutes(family, unix.RT_TABLE_MAIN), copies...)[0])
		changes := changeRoutes(copies, []netlink.Route{wanted})
		slices.Reverse(changes) // The table must never be empty.
		u.routes = append(u.routes, changes...)
		eth0.routes = append(slices.DeleteFunc(eth0.routes,
			func(r netlink.Route) bool { return r.Family == family && r.Table == primaryTable }), wanted)
		if family == netlink.FAMILY_V4 {
			if err := u.yieldToDevices(lister, eth0); err != nil {
				return err
			}
		}
	}
	return nil
}
