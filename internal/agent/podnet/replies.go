// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/objects/ipspec"
	"github.com/cilium/networkdriver/pkg/nic"
)

// A reply to a request that came in on eth0 must leave through eth0, or the node cannot reverse its NAT. Packets from
// an address of eth0 are therefore routed as if the pod had no second network:
//
//	1049:  from 10.244.1.5 goto 1202
//	1202:  from 10.244.1.5 nop
//	32765: from 10.244.1.5 lookup nodeTable
//	32765: from 10.244.1.5 lookup main suppress_prefixlength 24
//	32765: from 10.244.1.5 lookup firstReplyTable+24
//
// The jump skips this package's rules that select by destination. The last rules come after those of the workload,
// such as Istio's of priority 32764. The reply tables have a route through eth0 for each prefix that a device takes in
// the main table. Each prefix length has its own table and pair of rules, longest first, so that a more specific route
// of the main table wins as soon as the workload adds it.
//
// Release 0.5.0 removes none of these rules and routes. They lead only to eth0, so they do no harm after a rollback.
const (
	firstReplyTable = 1 << 26
	skipPriority    = exemptPriority - 1
	resumePriority  = primaryPriority + 1
	// latePriority is the last priority before the kernel's rule for the main table.
	latePriority = 32765
	// replyProtocol marks the rules and routes of this file.
	replyProtocol = ruleProtocol + 1
)

// planReplies returns the update for one link of the pod. The metric of a reply route is the index of the link
// that needs the route. The pod's other devices thus keep their routes, and the workload's own links get none.
func planReplies(pod *nic.Place, lister *routeLister, eth0 primary, index int) (u update, _ error) {
	addrs, addrsErr := pod.Addrs(0)
	rules, err := pod.Rules(netlink.FAMILY_ALL)
	if err := errors.Join(addrsErr, err); err != nil {
		return u, err
	}
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		// A link without an address sends from that of eth0, and must go on doing so.
		hasAddress := func(link int) bool { return len(unicast(addrs, link, family)) > 0 }
		var present, wanted []netlink.Route
		if hasAddress(eth0.index) {
			present, err = lister.list(
				routeFilter{family: family, protocol: replyProtocol, limit: 64 * maxListedRoutes})
			if err == nil && index != eth0.index && hasAddress(index) {
				wanted, err = eth0.repliesBeside(lister, family, index)
			}
			if err != nil {
				return u, err
			}
		}
		wanted = append(wanted, eth0.movedDefaultRoute(family)...)
		for _, r := range present {
			if r.Priority != index && r.Priority != eth0.index && hasAddress(r.Priority) {
				wanted = append(wanted, r)
			}
		}
		u.routes = append(u.routes, changeRoutes(present, wanted)...)
		ofFamily := slices.DeleteFunc(slices.Clone(rules), func(r netlink.Rule) bool { return r.Family != family })
		u.changeReplyRules(ofFamily, eth0.replyRules(family, wanted, slices.ContainsFunc(ofFamily, isSkipped)))
	}
	return u, nil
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
	r.Table, r.Priority, r.Protocol = firstReplyTable+destination(r).Bits(), link, replyProtocol
	return r
}

// losesTo reports whether another link's route in the main table would take replies from eth0. A route that names an
// address of eth0 as its source is meant to.
func (eth0 primary) losesTo(r netlink.Route) bool {
	to := destination(r)
	source, _ := netip.AddrFromSlice(r.Src)
	if ipspec.IsMulticastOrBroadcast(to) || to.Addr().Is6() && to.Addr().IsLinkLocalUnicast() ||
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

func isSkipped(r netlink.Rule) bool {
	return r.Protocol == ruleProtocol && r.Priority > skipPriority && r.Priority < resumePriority
}

// replyRules returns the rules for the reply routes, by priority.
func (eth0 primary) replyRules(family int, routes []netlink.Route, skip bool) map[int][]*netlink.Rule {
	var lengths []int
	for _, r := range routes {
		lengths = append(lengths, destination(r).Bits())
	}
	slices.Sort(lengths)
	lengths = slices.Compact(lengths)
	rules := map[int][]*netlink.Rule{}
	for _, a := range eth0.addresses {
		if familyOf(a) != family {
			continue
		}
		add := func(priority, table int) *netlink.Rule {
			rule := newRule(family, priority, table)
			rule.Src, rule.Protocol = netipx.AddrIPNet(a), replyProtocol
			rules[priority] = append(rules[priority], rule)
			return rule
		}
		if skip {
			add(skipPriority, unix.RT_TABLE_UNSPEC).Goto = resumePriority
			add(resumePriority, unix.RT_TABLE_UNSPEC).Type = unix.FR_ACT_NOP
			add(latePriority, nodeTable) // the pod's own links can hide the node too, and get no reply routes
		}
		for _, length := range slices.Backward(lengths) {
			add(latePriority, unix.RT_TABLE_MAIN).SuppressPrefixlen = length
			add(latePriority, firstReplyTable+length)
		}
	}
	return rules
}

// changeReplyRules replaces all rules of a priority if one differs, because the kernel tries them in the order in which
// they were added. The jump comes last, when everything behind it is in place.
func (u *update) changeReplyRules(all []netlink.Rule, wanted map[int][]*netlink.Rule) {
	same := func(a netlink.Rule, b *netlink.Rule) bool {
		return a.Src.String() == b.Src.String() && a.Table == b.Table && a.SuppressPrefixlen == b.SuppressPrefixlen
	}
	for _, priority := range []int{latePriority, resumePriority, skipPriority} {
		present := slices.DeleteFunc(slices.Clone(all), func(r netlink.Rule) bool {
			return r.Protocol != replyProtocol || r.Priority != priority
		})
		if !slices.EqualFunc(present, wanted[priority], same) {
			for _, r := range present {
				u.stale = append(u.stale, firstLike(r))
			}
			u.missing = append(u.missing, wanted[priority]...)
		}
	}
}
