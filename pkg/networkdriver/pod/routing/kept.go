// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
)

// firstKeptTable plus a link's index is the table with the ranges that the link's network keeps on eth0.
const firstKeptTable = 1 << 27

// keepOnEth0 routes the ranges through eth0, except for packets from the link's address, which the pod's CNI plugin
// would drop there. The rule is removed with that address, and the table has no effect without it.
func (p *plan) keepOnEth0(ranges []netipx.IPRange, eth0 primary) {
	table := firstKeptTable + p.link.Index
	for _, r := range ranges {
		own := slices.IndexFunc(p.addresses, func(a netip.Prefix) bool { return a.Addr().Is4() == r.From().Is4() })
		if own < 0 {
			continue
		}
		rule := ruleFrom(p.addresses[own].Addr(), keptStage, table)
		rule.Invert = true
		p.rules = append(p.rules, rule)
		for _, prefix := range r.Prefixes() {
			if route := eth0.routeTo(prefix, table); route != nil {
				route.Priority = 0 // The metric of the original can change.
				p.route(prepend, route)
			}
		}
	}
}

// planKept makes the tables that the rules of keptStage select follow the routes of eth0, whose MTU Cilium changes.
func (u *update) planKept(lister *routeLister, eth0 primary, rules []*netlink.Rule) error {
	done := map[routeFilter]bool{}
	for _, rule := range rules {
		table := routeFilter{family: rule.Family, table: rule.Table, link: eth0.index, limit: maxListedRoutes}
		if stage(rule.Protocol) != keptStage || eth0.index == 0 || done[table] || len(done) == 2*maxLinks {
			continue
		}
		done[table] = true
		present, err := lister.list(table)
		if err != nil {
			return err
		}
		wanted := slices.Clone(present)
		for i, r := range present {
			if original := eth0.routeTo(destination(r), r.Table); original != nil {
				wanted[i].MTU = original.MTU
			}
		}
		u.routes = append(u.routes, changeRoutes(present, wanted)...)
	}
	return nil
}
