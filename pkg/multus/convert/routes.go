// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// The kernel's routing tables.
const mainTable, localTable = 254, 255

type route struct {
	to            netip.Prefix
	via           netip.Addr
	metric, table int32
	// at is the place of the route in the input.
	at *fields
}

func (a *addressing) readRoutes(f *fields) {
	for _, item := range f.children("routes") {
		r := readRoute(item)
		r.metric = item.number("priority")
		r.table = item.table("table")
		a.routes = append(a.routes, r)
	}
}

// readRoute reads the destination and the next hop of a route.
func readRoute(f *fields) route {
	r := route{to: f.parsePrefix("dst", f.text("dst")).Masked(), via: f.router("gw"), at: f}
	if r.via.IsValid() && r.via.Is4() != r.to.Addr().Is4() {
		f.fail("gw", "is not in the IP family of dst")
	}
	f.ignore("scope") // The agent derives it from the next hop.
	return r
}

// router returns the address of a router, which may be unset or all zero.
func (f *fields) router(key string) netip.Addr {
	address := f.address(key)
	if address.IsValid() && !address.IsUnspecified() && !ipspec.IsUnicast(address) {
		f.fail(key, "%s is not the address of a router", address)
	}
	return address
}

// table returns a routing table, or 0 for the main table.
func (f *fields) table(key string) int32 {
	table := f.number(key)
	if table > maxTable || table == localTable {
		f.fail(key, "the driver supports tables up to %d, except the local one", maxTable)
	}
	if table == mainTable {
		return 0
	}
	return table
}

// readSourceRouting reads the plugin sbr.
func (a *attachment) readSourceRouting(f *fields) {
	sbr := &sourceRouting{Table: f.table("table"), KeepSubnetRoutes: f.flag("addSourceHints")}
	gateways := f.texts("gateways")
	if sbr.Table == 0 && f.has("table") {
		return // A rule for the main table changes nothing.
	}
	a.cni.SourceRouting = sbr
	for _, text := range gateways {
		if gateway := f.parseAddress("gateways", text); !ipspec.IsUnicast(gateway) {
			f.fail("gateways", "%.64q is not the address of a router", text)
		} else if sbr.Table == 0 {
			sbr.Gateways = append(sbr.Gateways, gateway)
		}
	}
}

// addDefaultRoute adds a default route with the default metric, unless the IP family has one.
func (a *addressing) addDefaultRoute(family, via netip.Addr, at *fields) {
	r := route{to: netip.PrefixFrom(family, 0).Masked(), via: via, at: at}
	if !slices.ContainsFunc(a.routes, r.hasSameKey) {
		a.routes = append(a.routes, r)
	}
}

func (r route) hasSameKey(other route) bool {
	return r.to == other.to && r.table == other.table &&
		ipspec.Metric(r.to, int(r.metric)) == ipspec.Metric(r.to, int(other.metric))
}

// placeRoutes puts the routes into the network if they mean the same there, and else into the parameter cni.
func (a *attachment) placeRoutes() {
	if len(a.routes) > maxRoutes {
		a.source.failf("it has more than %d routes", maxRoutes)
		return
	}
	fits := len(a.subnets) > 0 && !a.sharesSubnets
	for i, r := range a.routes {
		fits = fits && a.fitsNetwork(i)
		if r.to.Bits() == 0 && r.table == 0 && !a.hasSourceTables() && !a.hasVRF() {
			a.source.remarkf("%s: as with the CNI plugins, this route competes with the default route of eth0, and "+
				"wins in IPv4 at the same metric; set the Helm value clusterCIDRs to keep the cluster on eth0",
				r.at.path)
		}
	}
	if fits || a.gatewayVaries() {
		a.placeRoutesInNetwork()
		return
	}
	for _, s := range a.subnets {
		if s.gateway.IsValid() {
			a.cni.Gateways = append(a.cni.Gateways, s.gateway)
		}
	}
	for _, r := range a.routes {
		a.cni.Routes = append(a.cni.Routes, routeParameter{To: r.to, Via: r.via, Metric: r.metric, Table: r.table})
	}
}

func (a *attachment) hasSourceTables() bool {
	return a.cni.SourceRouting != nil && a.cni.SourceRouting.Table == 0
}

// gatewayVaries reports whether only the agent knows a pod's gateway.
func (a *attachment) gatewayVaries() bool {
	if slices.ContainsFunc(a.subnets, func(s *subnet) bool { return s.perNode != nil }) {
		return true
	}
	// The gateway also varies if an IP family has several subnets.
	if len(a.subnets) == 2 {
		return a.subnets[0].cidr.Addr().Is4() == a.subnets[1].cidr.Addr().Is4()
	}
	return len(a.subnets) > 2
}

// fitsNetwork reports whether a network can have the i-th route. It leaves space for the default routes of sbr.
func (a *attachment) fitsNetwork(i int) bool {
	r := a.routes[i]
	return i < maxNetworkRoutes-2 && r.table == 0 && (r.via.IsValid() || !ipspec.IsMulticast(r.to)) &&
		!slices.ContainsFunc(a.routes[:i], r.hasSameKey) &&
		slices.ContainsFunc(a.subnets, func(s *subnet) bool { return s.cidr.Addr().Is4() == r.to.Addr().Is4() }) &&
		(a.gatewayVaries() || !slices.ContainsFunc(a.subnets, func(s *subnet) bool { return s.cidr == r.to }))
}

func (a *attachment) placeRoutesInNetwork() {
	var kept []route
	for i, r := range a.routes {
		if a.fitsNetwork(i) {
			kept = append(kept, r)
		} else {
			r.at.lost("", "a network with several gateways cannot have this route; add it in an init container")
		}
	}
	a.routes = kept
	if a.hasSourceTables() {
		a.spec.PolicyRouting = &v2alpha1.NetworkPolicyRouting{}
		for _, s := range a.subnets {
			for _, gateway := range a.cni.SourceRouting.Gateways {
				if gateway.Is4() == s.cidr.Addr().Is4() {
					a.addDefaultRoute(gateway, gateway, nil)
				}
			}
			if s.hasGateway() {
				a.addDefaultRoute(s.cidr.Addr(), netip.Addr{}, nil)
			}
		}
		a.cni.SourceRouting.Gateways = nil
	}
	for _, r := range a.routes {
		a.spec.Routes = append(a.spec.Routes,
			v2alpha1.NetworkRoute{To: r.to.String(), Via: addressText(r.via), Metric: r.metric})
	}
}
