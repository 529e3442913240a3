// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"net/netip"
	"slices"
)

// readRouteOverride reads the plugin route-override, which edits the routes that the earlier plugins have added.
func (a *attachment) readRouteOverride(f *fields) {
	if a.hasSourceTables() || a.hasVRF() {
		f.ignore(f.keys()...)
		f.lost("", "after sbr or vrf, route-override edits the main table, where the driver then adds no route; "+
			"add the routes in an init container")
		return
	}
	if len(a.routes) > maxRoutes {
		f.fail("", "follows more than %d routes", maxRoutes)
		return
	}
	f.ignore("skipcheck")
	if f.has("args") {
		f.lost("args", "write its settings in the plugin's own fields")
	}
	a.deleteRoutes(f)
	for _, item := range f.children("addroutes") {
		a.addOverridingRoute(item)
	}
}

func (a *attachment) deleteRoutes(f *fields) {
	flushesAll, flushesDefault := f.flag("flushroutes"), f.flag("flushgateway")
	var deleted []netip.Prefix
	for _, item := range f.children("delroutes") {
		item.ignore("gw") // The plugin compares only the destination.
		deleted = append(deleted, item.parsePrefix("dst", item.text("dst")).Masked())
	}
	hasGateway := len(a.cni.Gateways) > 0 || slices.ContainsFunc(a.subnets, (*subnet).hasGateway)
	isDeleted := func(r route) bool {
		if r.table != 0 {
			return false
		}
		hasNextHop := hasGateway
		if r.via.IsValid() {
			hasNextHop = !r.via.IsUnspecified()
		}
		isDefault := r.to.Bits() == 0
		if flushesAll {
			return hasNextHop || isDefault
		}
		return (flushesDefault && isDefault) || slices.Contains(deleted, r.to)
	}
	a.routes = slices.DeleteFunc(a.routes, isDeleted)
	switch dhcp := a.spec.DHCP; {
	case dhcp == nil:
	case flushesAll:
		dhcp.UseRoutes = false
	case slices.ContainsFunc(deleted, func(to netip.Prefix) bool { return to.Bits() > 0 }):
		f.lost("delroutes", "the agent adds all routes of a lease or none; to get none, set flushroutes")
	case flushesDefault || len(deleted) > 0:
		f.changed("", "the default route of the lease stays, behind that of eth0; to remove it, set flushroutes")
	}
}

// addOverridingRoute follows the plugin, which replaces no route, and uses no gateway unless the route names one.
func (a *attachment) addOverridingRoute(f *fields) {
	r := readRoute(f)
	if !r.via.IsValid() {
		r.via = netip.PrefixFrom(r.to.Addr(), 0).Masked().Addr()
	}
	switch {
	case r.to.Bits() == 0 && r.to.Addr().Is4():
		a.source.remarkf("%s: has no effect, as with the plugin, because eth0 has a default route; "+
			"to move it, write default-route in the pod's annotation", f.path)
	case len(a.routes) > maxRoutes:
		f.fail("", "it has more than %d routes", maxRoutes)
	case !slices.ContainsFunc(a.routes, r.hasSameKey):
		a.routes = append(a.routes, r)
	}
}
