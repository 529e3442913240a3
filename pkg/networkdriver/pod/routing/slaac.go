// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// With SLAAC, the kernel makes a link's addresses and routes. Its default routes can only go to the main table, where a
// throw route hides them. The periodic scan copies them to the table that a lease would have:
//
//	32765: from ::a:b:c:d lookup main suppress_prefixlength 0
//	32765: from ::a:b:c:d lookup firstLeaseTable+index
//	32765: from ::a:b:c:d lookup preferredTable (only with defaultRoute)
//
// No packet matches these rules, whose source is the interface ID without a prefix. They name the tables that get the
// copies, and gateway.go repeats the first two for each address of the link.
const (
	// AdvertisedMetric is that of the kernel's default routes, behind any route that a pod would add.
	AdvertisedMetric = 1 << 30
	// MaxAdvertised limits the addresses that count, and maxRouters the routers. A LAN can offer any number.
	MaxAdvertised = 4
	maxRouters    = 4
)

// routeAdvertised plans the rules and the routes of a link with SLAAC. A VRF keeps the kernel's routes to itself.
func (p *plan) routeAdvertised(config types.DeviceConfig) {
	s := config.SLAAC()
	if s == nil || config.LinkSettings().VRF.Name != "" {
		return
	}
	p.route(addIfMissing, &netlink.Route{
		Family: netlink.FAMILY_V6, Dst: netipx.PrefixIPNet(defaultIPv6()), Type: unix.RTN_THROW,
		Priority: AdvertisedMetric - 1,
	})
	specific := ruleFrom(s.InterfaceID, leaseStage, unix.RT_TABLE_MAIN)
	specific.SuppressPrefixlen = 0
	p.rules = append(p.rules, specific, ruleFrom(s.InterfaceID, leaseStage, firstLeaseTable+p.link.Index))
	if s.DefaultRoute {
		p.rules = append(p.rules, ruleFrom(s.InterfaceID, lastStage, preferredTable))
	}
}

func defaultIPv6() netip.Prefix { return netip.PrefixFrom(netip.IPv6Unspecified(), 0) }

// adoptAdvertised gives a link what it has learned before it moved. The next advertisement renews or replaces that.
func adoptAdvertised(pod *nic.Place, link int, config types.DeviceConfig) error {
	s := config.SLAAC()
	if s == nil || s.Advertised == nil {
		return nil
	}
	isAdopted := false
	for _, a := range slices.Backward(s.Advertised.Addresses) { // The kernel lists the newest first.
		if secondsUntil(a.Valid) == 0 {
			continue
		}
		// A router can offer a prefix for addresses without saying that it is on the link.
		address := &netlink.Addr{
			IPNet: netipx.PrefixIPNet(a.Prefix),
			Flags: unix.IFA_F_NODAD | unix.IFA_F_MANAGETEMPADDR | unix.IFA_F_NOPREFIXROUTE,

			PreferedLft: secondsUntil(a.Preferred), ValidLft: secondsUntil(a.Valid),
		}
		err := pod.AddAddr(link, address)
		// An advertisement has arrived since the link came up. No program could bind its address for a second.
		if errors.Is(err, unix.EEXIST) && isTentative(pod, link, address.IP) {
			if err = pod.DeleteAddr(link, address); err == nil {
				err = pod.AddAddr(link, address)
			}
		}
		isAdopted = isAdopted || err == nil
		if err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("add address %s: %w", a.Prefix, err)
		}
	}
	if !isAdopted {
		return nil
	}
	return addStandIns(pod, link, VRFTable(config.LinkSettings().VRF), s.Advertised.Routes)
}

// isTentative reports whether the kernel is still checking that no other host has the address.
func isTentative(pod *nic.Place, link int, ip net.IP) bool {
	present, _ := pod.Addrs(link)
	return slices.ContainsFunc(present, func(a netlink.Addr) bool {
		return a.IP.Equal(ip) && a.Flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) == unix.IFA_F_TENTATIVE
	})
}

// tablesForRouters returns the tables that the rules name for a link's advertised routers, or none without SLAAC.
func tablesForRouters(rules []*netlink.Rule, link int) (tables []int) {
	own := slices.IndexFunc(rules,
		func(r *netlink.Rule) bool { return r.Family == netlink.FAMILY_V6 && r.Table == firstLeaseTable+link })
	if own < 0 {
		return nil
	}
	if slices.ContainsFunc(rules,
		func(r *netlink.Rule) bool { return r.Table == preferredTable && sourceOf(r) == sourceOf(rules[own]) }) {
		tables = []int{preferredTable}
	}
	return append(tables, firstLeaseTable+link)
}

// routerCopies gives each route its own metric, so that the kernel uses the first router that is reachable.
func routerCopies(routers []netip.Addr, link, table int) (copies []netlink.Route) {
	p := plan{link: netlink.LinkAttrs{Index: link}}
	for n, via := range routers[:min(len(routers), maxRouters)] {
		copies = append(copies, *p.kernelRoute(types.Route{To: defaultIPv6(), Via: via, Metric: firstTable + maxRouters*link + n}, table))
	}
	return copies
}

// planRouters lets the copies follow the routers of a link, and removes the stand-ins that it no longer needs.
func (u *update) planRouters(lister *routeLister, given []*netlink.Rule, link int) error {
	tables := tablesForRouters(given, link)
	if len(tables) == 0 {
		return nil
	}
	found, err := lister.advertised(link, unix.RT_TABLE_MAIN)
	if err != nil {
		return err
	}
	routes, superseded := withoutSuperseded(found, link)
	p := plan{link: netlink.LinkAttrs{Index: link}}
	for _, r := range superseded {
		u.routes = append(u.routes, routeChange{remove, p.kernelRoute(r, 0)})
	}
	routers := types.Advertised{Routes: routes}.Routers()
	for _, table := range tables {
		present, err := lister.list(
			routeFilter{family: netlink.FAMILY_V6, table: table, link: link, limit: maxListedRoutes})
		if err != nil {
			return err
		}
		u.routes = append(u.routes, changeRoutes(present, routerCopies(routers, link, table))...)
	}
	return nil
}
