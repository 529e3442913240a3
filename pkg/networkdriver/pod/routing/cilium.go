// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// At its start and with each new MTU, Cilium replaces the default route of eth0. IPv4 applies that to the first route
// with the same metric, whatever its link is, and a converted network puts its own route first. The route of eth0
// therefore gets the next higher metric, which keeps the order of the routes.
//
// IPv6 needs no such step. It puts the device's route last or merges both, and another metric would change which
// interface a flow takes.

// ciliumDefaults returns the IPv4 default routes of eth0 that have the lowest metric, if Cilium maintains them and a
// device has added a default route. Unlike other CNI plugins, Cilium always gives the route an MTU.
func (eth0 primary) ciliumDefaults() []netlink.Route {
	routes := eth0.defaultRoutes(netlink.FAMILY_V4, unix.RT_TABLE_MAIN)
	if len(routes) == 0 || routes[0].MTU == 0 || len(eth0.defaultRoutes(netlink.FAMILY_V4, primaryTable)) == 0 {
		return nil
	}
	first := routes[0]
	return slices.DeleteFunc(routes,
		func(r netlink.Route) bool { return r.Priority != first.Priority || !r.Gw.Equal(first.Gw) })
}

// hasOverwritten reports whether Cilium has turned a device's default route into a second one of eth0. If it has
// listed the routes just before the agent raised the metric, the two differ by one.
func (eth0 primary) hasOverwritten() bool {
	own := eth0.ciliumDefaults()
	all := eth0.defaultRoutes(netlink.FAMILY_V4, unix.RT_TABLE_MAIN)
	return len(own) > 0 && len(all) > 1 && all[1].Gw.Equal(own[0].Gw) && all[1].Priority <= own[0].Priority+1
}

// yieldToDevices raises the metric of Cilium's route if that is not the first with its metric, and updates the
// argument eth0. It also removes a second route of eth0, on which Cilium would fail when it returns to that route's
// MTU.
func (u *update) yieldToDevices(lister *routeLister, eth0 *primary) error {
	own := eth0.ciliumDefaults()
	if len(own) == 0 {
		return nil
	}
	// The kernel lists the default routes among the first.
	all, err := lister.list(routeFilter{family: netlink.FAMILY_V4, table: unix.RT_TABLE_MAIN, limit: maxListedRoutes})
	if err != nil {
		return err
	}
	competes := func(r netlink.Route) bool {
		return r.Family == netlink.FAMILY_V4 && r.Table == unix.RT_TABLE_MAIN && isDefault(r) &&
			r.Priority == own[0].Priority
	}
	if first := slices.IndexFunc(all, competes); first < 0 || all[first].LinkIndex == eth0.index && len(own) == 1 {
		return nil
	}
	u.routes = append(u.routes, routeChange{yield, &own[0]})
	for _, r := range own[1:] {
		u.routes = append(u.routes, routeChange{remove, &r})
	}
	for i, r := range eth0.routes {
		if competes(r) {
			eth0.routes[i].Priority++
		}
	}
	return nil
}

// shareMetric lets a network's default route have the metric that Cilium's route has got from [update.yieldToDevices].
func (p *plan) shareMetric(eth0 primary) {
	own := eth0.ciliumDefaults()
	if len(own) == 0 || own[0].Priority <= 0 {
		return
	}
	for i, c := range p.routes {
		if c.action != addOrFail {
			continue
		}
		r := c.route
		isMainIPv4 := r.Family == netlink.FAMILY_V4 && r.Table == unix.RT_TABLE_MAIN
		if isMainIPv4 && isDefault(*r) && r.Priority == own[0].Priority {
			p.routes[i].action = prepend
		}
	}
}
