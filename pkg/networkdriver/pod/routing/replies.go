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

// A reply to a request that came in on eth0 must leave through eth0, or the node cannot reverse its NAT. Packets from
// an address of eth0 are therefore routed as if the pod had no second network:
//
//	32765: from 10.244.1.5 lookup main suppress_prefixlength 24
//	32765: from 10.244.1.5 lookup firstReplyTable+24
//	32765: from 10.244.1.5 goto 32766
//
// The reply tables have a route through eth0 for each prefix that a device takes in the main table. Each prefix length
// has its own table and pair of rules, longest first, so that a more specific route of the main table wins as soon as
// the workload adds it. The jump skips this package's rules that select by destination.
const (
	firstReplyTable = 1 << 26
	// replyProtocol marks the routes of this file.
	replyProtocol = 79
)

// planReplies adds the reply routes for one link of the pod to the update, and returns the rules of replyStage. The
// metric of a reply route is the index of the link that needs the route. The pod's other devices thus keep their
// routes, and the workload's own links get none.
func (u *update) planReplies(lister *routeLister, eth0 primary, index int) (rules []*netlink.Rule, _ error) {
	for _, family := range eth0.families {
		// A link without an address sends from that of eth0, and must go on doing so.
		hasAddress := linksWithUnicast(eth0.ofPod, family).Has
		var wanted []netlink.Route
		present, err := lister.list(routeFilter{family: family, protocol: replyProtocol, limit: 64 * maxListedRoutes})
		if err == nil && index != eth0.index && hasAddress(index) {
			wanted, err = eth0.repliesBeside(lister, family, index)
		}
		if err != nil {
			return nil, err
		}
		wanted = append(wanted, eth0.movedDefaultRoute(family)...)
		for _, r := range present {
			if r.Priority != index && r.Priority != eth0.index && hasAddress(r.Priority) {
				wanted = append(wanted, r)
			}
		}
		u.routes = append(u.routes, changeRoutes(present, wanted)...)
		rules = append(rules, eth0.replyRules(family, wanted)...)
	}
	return rules, nil
}

// repliesBeside returns a route through eth0 for each prefix that the link takes from it. The routes of routing
// daemons belong to the workload, and do not count.
func (eth0 primary) repliesBeside(lister *routeLister, family, link int) (replies []netlink.Route, _ error) {
	f := routeFilter{family: family, table: unix.RT_TABLE_MAIN, link: link, limit: maxListedRoutes}
	for _, f.protocol = range []uint8{
		unix.RTPROT_KERNEL, unix.RTPROT_BOOT, unix.RTPROT_STATIC, unix.RTPROT_RA, unix.RTPROT_DHCP,
	} {
		routes, err := lister.list(f)
		if err != nil {
			return nil, err
		}
		for _, r := range routes {
			if reply := eth0.routeTo(destination(r), 0); reply != nil && eth0.losesTo(r) {
				replies = append(replies, asReply(*reply, link))
			}
		}
	}
	return replies, nil
}

func asReply(r netlink.Route, link int) netlink.Route {
	r.Table = firstReplyTable + destination(r).Bits()
	r.Priority = link
	r.Protocol = replyProtocol
	return r
}

// losesTo reports whether another link's route in the main table would take replies from eth0. A route that names an
// address of eth0 as its source is meant to.
func (eth0 primary) losesTo(r netlink.Route) bool {
	to := destination(r)
	source, _ := netip.AddrFromSlice(r.Src)
	if ipspec.IsMulticastOrBroadcast(to) || (to.Addr().Is6() && to.Addr().IsLinkLocalUnicast()) ||
		slices.Contains(eth0.addresses, source) {
		return false
	}
	return !slices.ContainsFunc(eth0.routes, func(own netlink.Route) bool {
		return own.Table == unix.RT_TABLE_MAIN && destination(own) == to && own.Priority < r.Priority
	})
}

// movedDefaultRoute returns the route for replies if a device has moved the default route of eth0 to primaryTable.
func (eth0 primary) movedDefaultRoute(family int) []netlink.Route {
	for _, r := range eth0.routes {
		if r.Family == family && r.Table == primaryTable {
			return []netlink.Route{asReply(r, eth0.index)}
		}
	}
	return nil
}

// replyRules returns the rules for the reply routes.
func (eth0 primary) replyRules(family int, routes []netlink.Route) (rules []*netlink.Rule) {
	var lengths []int
	for _, r := range routes {
		lengths = append(lengths, destination(r).Bits())
	}
	slices.Sort(lengths)
	lengths = slices.Compact(lengths)
	for _, a := range eth0.addresses {
		if familyOf(a) != family {
			continue
		}
		for _, length := range slices.Backward(lengths) {
			specific := ruleFrom(a, replyStage, unix.RT_TABLE_MAIN)
			specific.SuppressPrefixlen = length
			rules = append(rules, specific, ruleFrom(a, replyStage, firstReplyTable+length))
		}
	}
	return rules
}

// skipRules returns a jump for each address of eth0 that one of the other rules would route.
func (eth0 primary) skipRules(others []*netlink.Rule) (rules []*netlink.Rule) {
	for _, a := range eth0.addresses {
		if slices.ContainsFunc(others, func(r *netlink.Rule) bool {
			s := stage(r.Protocol) // The tables of clusterStage lead only to eth0.
			return r.Family == familyOf(a) && s > skipStage && s != clusterStage && (r.Src == nil || r.Invert)
		}) {
			jump := ruleFrom(a, skipStage, unix.RT_TABLE_UNSPEC)
			rules = append(rules, jump)
			jump.Goto = mainPriority
		}
	}
	return rules
}
