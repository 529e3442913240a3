// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Configure gives a link that is up in the pod its addresses, routes and rules: those of its network, and those that it
// keeps from the host. If resuming is true, an earlier attempt may have added some of them.
func (rt *Router) Configure(
	pod *nic.Place, link netlink.Link, dev types.Device, config types.DeviceConfig, resuming bool,
) error {
	if err := rt.applyNetwork(pod, *link.Attrs(), config, resuming); err != nil {
		return err
	}
	if err := ignoreGuestTraffic(pod, link.Attrs().Index, config); err != nil {
		return err
	}
	return rt.copyHostAddressing(pod, link, dev, config)
}

// applyNetwork adds the network's addresses, routes and rules to a link. See [plan.apply] for resuming.
func (rt *Router) applyNetwork(pod *nic.Place, link netlink.LinkAttrs, config types.DeviceConfig, resuming bool) error {
	// The routes of the pod's other links may change too.
	unlock, err := rt.podLocks.Lock(context.Background(), pod.NS.ID)
	if err != nil {
		return err
	}
	defer unlock()
	cni := config.CNISettings()
	eth0 := primary{}
	if cni.TxQueueLength != nil {
		if err := pod.Change(link.Index, rtlink.Change{TxQLen: new(uint32(*cni.TxQueueLength))}); err != nil {
			return PodConflict(fmt.Errorf("set cni.txQueueLength: %w", err))
		}
	}
	n := config.InPod()
	if len(n.KeepOnEth0) > 0 || slices.ContainsFunc(n.Routes, func(r types.Route) bool { return r.To.Bits() == 0 }) {
		lister := rt.routesOf(pod.NS)
		defer lister.close()
		eth0, err = readPrimary(pod, lister)
		if err != nil {
			return err
		}
	}
	p := planFor(link, config, eth0, rt.cluster())
	if err := p.apply(pod, resuming || config.CNI != nil); err != nil {
		return err
	}
	if err := adoptAdvertised(pod, link.Index, config); err != nil {
		return err
	}
	return restoreRouteOrder(pod, link.Index, cni.Before)
}

// planFor returns the plan for a link.
func planFor(link netlink.LinkAttrs, config types.DeviceConfig, eth0 primary, cluster clusterRanges) *plan {
	n := config.InPod()
	p := &plan{link: link, addresses: n.Addresses}
	if config.CNI != nil {
		p.routeLikeCNI(config, eth0, cluster.listed)
	} else {
		p.routeNetwork(n, config.Lease(), VRFTable(config.LinkSettings().VRF))
	}
	if config.Numbered != nil && config.Numbered.Index > 0 && config.CNISettings().SourceRouting == nil {
		p.yieldSubnets(VRFTable(config.LinkSettings().VRF))
	}
	// A socket without a source address matches no rule, and would use eth0 for these destinations.
	for _, r := range n.Routes {
		switch {
		case r.AlsoInMain && (config.CNI == nil || n.RailIfName != ""): // without rails, sbr decides on the main table
			r.Metric = firstTable + link.Index // two devices can be on one rail
			p.route(addIfMissing, p.kernelRoute(r, 0))
		case n.PolicyRouting && config.CNISettings().SourceRouting == nil && ipspec.IsMulticastOrBroadcast(r.To):
			p.route(addIfMissing, p.kernelRoute(r, 0))
		}
	}
	p.routeAdvertised(config)
	p.shareMetric(eth0)
	if config.LinkSettings().VRF.Name == "" { // a VRF takes nothing from eth0
		p.keepOnEth0(n.KeepOnEth0, eth0)
	}
	for _, family := range preferredFamilies(config) {
		p.rules = slices.Concat(p.rules, cluster.exceptions(family),
			[]*netlink.Rule{specificRule(family, exceptionStage), newRule(family, preferredStage, preferredTable)})
	}
	p.offerToGuest(config)
	return p
}

// routeNetwork plans the routes of a link without the parameter cni. table is that of the link's VRF, or 0.
// lease may be nil.
func (p *plan) routeNetwork(n *types.Network, lease *types.Lease, table int) {
	if n.PolicyRouting {
		table = firstTable + p.link.Index
		for _, a := range n.Addresses {
			p.routeByPolicy(table, a.Addr(), a.Masked())
		}
	}
	for _, r := range n.Routes {
		action := addOrFail
		if ipspec.IsDiscovery(r.To) {
			action = addIfMissing
		}
		route := p.kernelRoute(r, table)
		if lease != nil && slices.Contains(lease.Routes, r) {
			route.Protocol = unix.RTPROT_DHCP // It tells the route from one that someone has written; see cluster.go.
		}
		p.route(action, route)
	}
}

// yieldSubnets raises the metric of the routes to the link's subnets, so that the first of several numbered interfaces
// has them, whichever arrives first. table is that of the link's VRF, or 0.
func (p *plan) yieldSubnets(table int) {
	for _, a := range p.addresses {
		if a.IsSingleIP() {
			continue
		}
		later := p.subnetRoute(table, a.Addr(), a.Masked())
		kernels := p.subnetRoute(table, a.Addr(), a.Masked())
		later.Priority = firstTable + p.link.Index
		kernels.Protocol = unix.RTPROT_KERNEL
		p.route(addIfMissing, later)
		p.route(remove, kernels)
	}
}

// routeByPolicy selects the table for the address, and adds the route to the address's subnet to that table.
func (p *plan) routeByPolicy(table int, from netip.Addr, subnet netip.Prefix) {
	p.route(addIfMissing, p.subnetRoute(table, from, subnet))
	p.selectTable(table, from)
}

// selectTable selects a table for traffic from an address, and for sockets that are bound to the link.
func (p *plan) selectTable(table int, from netip.Addr) {
	bound := newRule(familyOf(from), boundStage, table)
	bound.OifName = p.link.Name
	p.rules = append(p.rules, ruleFrom(from, sourceStage, table), bound)
}

func (p *plan) subnetRoute(table int, from netip.Addr, subnet netip.Prefix) *netlink.Route {
	route := p.kernelRoute(types.Route{To: subnet}, table)
	if from.Is4() {
		route.Src = from.AsSlice()
	}
	return route
}

// kernelRoute returns the request for a resolved route. table is the link's table, or 0 for the main table.
func (p *plan) kernelRoute(r types.Route, table int) *netlink.Route {
	route := &netlink.Route{
		LinkIndex: p.link.Index, Dst: netipx.PrefixIPNet(r.To), Gw: r.Via.AsSlice(),
		Table: cmp.Or(table, unix.RT_TABLE_MAIN), Priority: r.Metric, Family: familyOf(r.To.Addr()),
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
		route.Table = unix.RT_TABLE_LOCAL
		route.Priority = cmp.Or(r.Metric, ipspec.SubnetMetricIPv6-1)
	}
	return route
}
