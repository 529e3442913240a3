// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// A workload adds its routes to the main table. Traffic that has a link's own table must follow those on that link, and
// no others. A rule can reject the routes of only one link group, which is enough while all other links are in group 0.
// No rule can ignore a blackhole. With one of those, or with another group, the periodic scan therefore copies the
// link's routes into its table.

// copyMetric tells those copies from the network's routes.
const copyMetric = 1<<31 - 79

// planLinkRoutes returns the rules that precede those which select a link's tables. It updates the copies only if the
// link has the given index, because the scan comes by for each link.
func (u *update) planLinkRoutes(lister *routeLister, pod podLinks, link int, selecting []*netlink.Rule, index int,
) (rules []*netlink.Rule, _ error) {
	needsCopies := slices.ContainsFunc(pod.links,
		func(l netlink.Link) bool { return l.Attrs().Index != link && l.Attrs().Group != 0 })
	if !needsCopies && len(selecting) > 0 {
		var err error
		needsCopies, err = lister.hasRejectRoute()
		if err != nil {
			return nil, err
		}
	}
	if needsCopies && link != index {
		return nil, nil
	}
	tables := map[routeFilter][]netlink.Route{}
	subnets := pod.subnets(link)
	for _, r := range selecting {
		f := routeFilter{family: r.Family, table: r.Table, link: link, limit: 2 * maxListedRoutes}
		if _, known := tables[f]; !known {
			var err error
			tables[f], err = u.planCopies(lister, f, needsCopies)
			if err != nil {
				return nil, err
			}
		}
		if !needsCopies && len(rules) < maxGatewayRules {
			rules = append(rules, rulesBefore(*r, prefixLengths(tables[f], subnets))...)
		}
	}
	return rules, nil
}

// planCopies updates or removes the copies in a table, and returns its other routes. Those win over a route of the
// workload to the same destination.
func (u *update) planCopies(lister *routeLister, table routeFilter, needed bool) (own []netlink.Route, _ error) {
	var present, wanted, inMain []netlink.Route
	routes, err := lister.list(table)
	if err == nil && needed {
		inMain, err = lister.list(
			routeFilter{family: table.family, table: unix.RT_TABLE_MAIN, link: table.link, limit: maxListedRoutes})
	}
	if err != nil {
		return nil, err
	}
	taken := map[netip.Prefix]bool{}
	for _, r := range routes {
		if r.Priority == copyMetric {
			present = append(present, r)
		} else {
			own = append(own, r)
			taken[destination(r)] = true
		}
	}
	for _, r := range inMain { // The kernel lists the lowest metric first.
		if to := destination(r); r.LinkIndex == table.link && isSpecific(to) && !taken[to] {
			r.Table = table.table
			r.Priority = copyMetric
			wanted = append(wanted, r)
			taken[to] = true
		}
	}
	u.routes = append(u.routes, changeRoutes(present, wanted)...)
	return own, nil
}

// isSpecific reports whether a destination is unicast, and neither the default nor the link-local one of IPv6.
func isSpecific(to netip.Prefix) bool {
	return to.Bits() > 0 && !ipspec.IsMulticastOrBroadcast(to) && (to.Addr().Is4() || !to.Addr().IsLinkLocalUnicast())
}

// prefixLengths returns the sorted lengths of the specific routes. The main table has the subnets too.
func prefixLengths(routes []netlink.Route, subnets []netip.Prefix) (lengths []int) {
	for _, r := range routes {
		if to := destination(r); isSpecific(to) && !slices.Contains(subnets, to) {
			lengths = append(lengths, to.Bits())
		}
	}
	slices.Sort(lengths)
	return slices.Compact(lengths)
}

// rulesBefore returns the rules that try the main table before a rule's own. A pair of rules for each prefix length of
// that table lets the longest prefix of both tables win.
func rulesBefore(own netlink.Rule, lengths []int) (rules []*netlink.Rule) {
	for _, length := range slices.Backward(lengths) {
		longer := onLinkRule(own, lengthStage)
		asLong := own
		longer.SuppressPrefixlen = length
		asLong.SuppressPrefixlen = length - 1
		asLong.Protocol = uint8(lengthStage)
		rules = append(rules, longer, &asLong)
	}
	return append(rules, onLinkRule(own, onLinkStage))
}

// onLinkRule selects the main table for the packets of a rule, unless its route is on eth0 or on a tunnel.
func onLinkRule(r netlink.Rule, s stage) *netlink.Rule {
	r.Table = unix.RT_TABLE_MAIN
	r.SuppressIfgroup = 0
	r.Protocol = uint8(s)
	return &r
}
