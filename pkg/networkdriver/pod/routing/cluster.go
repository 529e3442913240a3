// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Most pods have only a default route on eth0, so any route of a second network would take the cluster from them. Each
// link therefore has a table that leads the ranges which it would take back to eth0; cluster_taken.go chooses them:
//
//	32765: from 10.244.1.5 lookup firstClusterTable+index
//	32765: from 192.168.1.50 lookup main suppress_prefixlength 0
//	32765: from all lookup firstClusterTable+index
//
// The first rule precedes the jump of replies.go. The second is for the links' own addresses, which the pod's CNI plugin
// would drop on eth0. Both exist only while a table has routes. The last comes with the attach, so a link of an earlier
// release lacks it and keeps its routes.
const (
	firstClusterTable = 1 << 24
	// clusterProtocol marks the routes of this file.
	clusterProtocol = nodeProtocol + 1
)

func (rt *Router) cluster() clusterRanges {
	return clusterRanges{rt.cfg.ClusterCIDRs, ptr.Deref(rt.cfg.FoundRanges(), clusterranges.List{})}
}

// ProtectCluster adds the rules that select a new link's table. It refuses a preferred route that would cut the pod
// off. A converted network gets only what its plugins would give it, and a VRF takes nothing from eth0.
func (rt *Router) ProtectCluster(pod *nic.Place, link int, config types.DeviceConfig, resuming bool) error {
	preferred := preferredFamilies(config)
	if len(preferred) == 0 && (config.CNI != nil || config.LinkSettings().VRF.Name != "") {
		return nil
	}
	if resuming {
		addrs, err := pod.Addrs(link)
		if err != nil || len(unicast(addrs, link, netlink.FAMILY_ALL)) > 0 { // An earlier attach has been here.
			return err
		}
	}
	if len(preferred) > 0 && !rt.cluster().isComplete() {
		return PodConflict(clusterranges.ErrUnknown)
	}
	for _, family := range sets.List(familiesOf(config).Insert(preferred...)) {
		err := pod.AddRule(newRule(family, clusterStage, firstClusterTable+link))
		if err != nil && !errors.Is(err, unix.EEXIST) && !lacksFamily(err) {
			return fmt.Errorf("add the routing rule for the cluster's ranges: %w", err)
		}
	}
	return nil
}

// familiesOf returns the families in which a link has or gets an address.
func familiesOf(config types.DeviceConfig) sets.Set[int] {
	n := config.InPod()
	families := sets.New[int]()
	for _, a := range n.Addresses {
		families.Insert(familyOf(a.Addr()))
	}
	if n.DHCP != nil || config.KeepAddresses {
		families.Insert(netlink.FAMILY_V4)
	}
	if n.SLAAC != nil || config.KeepAddresses {
		families.Insert(netlink.FAMILY_V6)
	}
	return families
}

// planCluster updates the table of the link with the given index, and empties those of links that have left. It returns
// the given rules with what follows from the cluster's ranges.
func (u *update) planCluster(pod *nic.Place, lister *routeLister, eth0 primary, cluster clusterRanges,
	given []*netlink.Rule, index int,
) ([]*netlink.Rule, error) {
	selecting := inStages(given, clusterStage)
	if len(selecting) == 0 {
		return given, nil
	}
	links, err := remainingLinks(pod, selecting[:min(len(selecting), 2*maxLinks)], index)
	if err != nil {
		return nil, err
	}
	given = slices.DeleteFunc(cluster.followExceptions(given), func(r *netlink.Rule) bool {
		return stage(r.Protocol) == clusterStage && !links.Has(r.Table-firstClusterTable)
	})
	for _, family := range eth0.families {
		present, err := lister.list(
			routeFilter{family: family, protocol: clusterProtocol, limit: maxLinks * maxListedRoutes})
		if err != nil {
			return nil, err
		}
		// The routes stay while the agent knows no ranges, as after a start without the operator's list.
		isDue := !cluster.isEmpty() && slices.ContainsFunc(selecting,
			func(r *netlink.Rule) bool { return r.Family == family && r.Table == firstClusterTable+index })
		var wanted []netlink.Route
		for _, r := range present {
			link := r.Table - firstClusterTable
			isPlannedAgain := link == index && isDue
			if links.Has(link) && !isPlannedAgain {
				wanted = append(wanted, r)
			}
		}
		if isDue {
			c := contest{clusterRanges: cluster, family: family, eth0: eth0.index, links: links, addrs: eth0.ofPod}
			c.keepFormerRanges(present, index)
			taken, err := c.takenBy(lister, index, len(tablesForRouters(given, index)) > 0)
			if err != nil {
				return nil, err
			}
			wanted = append(wanted, eth0.routesBack(taken, index)...)
		}
		u.routes = append(u.routes, changeRoutes(present, wanted)...)
		given = append(given, eth0.clusterRules(family, wanted, eth0.ofPod)...)
	}
	return given, nil
}

// remainingLinks returns the links of the rules' tables that are still in the pod. The one with the index is.
func remainingLinks(pod *nic.Place, selecting []*netlink.Rule, index int) (sets.Set[int], error) {
	links := sets.New[int]()
	for _, r := range selecting {
		link := r.Table - firstClusterTable
		if link != index && link > 0 && !links.Has(link) {
			found, err := pod.ByIndex(link)
			if err != nil {
				return nil, err
			}
			if found == nil {
				continue
			}
		}
		links.Insert(link)
	}
	return links, nil
}

// routesBack returns the routes for a link's table. The metric is the link's index, because [changeRoutes] does not
// tell tables apart.
func (eth0 primary) routesBack(taken []netip.Prefix, link int) (routes []netlink.Route) {
	// The next hops come first, which the other routes need.
	var destinations []netip.Prefix
	for _, r := range eth0.routes {
		if slices.ContainsFunc(taken, func(p netip.Prefix) bool { return ipspec.Covers(p, destination(r)) }) {
			destinations = append(destinations, destination(r))
		}
	}
	for _, to := range append(destinations, taken...) {
		if route := eth0.routeTo(to, firstClusterTable+link); route != nil && len(routes) < maxListedRoutes {
			route.Priority = link
			route.Protocol = clusterProtocol
			routes = append(routes, *route)
		}
	}
	return routes
}

// clusterRules returns the rules that the routes of the links' tables need.
func (eth0 primary) clusterRules(family int, routes []netlink.Route, addrs []netlink.Addr) (rules []*netlink.Rule) {
	tables := sets.New[int]()
	for _, r := range routes {
		tables.Insert(r.Table)
	}
	if len(tables) == 0 {
		return nil
	}
	for _, link := range sets.List(linksWithUnicast(addrs, family)) {
		for _, a := range unicast(addrs, link, family) {
			if link != eth0.index && len(rules) < maxSources {
				specific := ruleFrom(a, besideClusterStage, unix.RT_TABLE_MAIN)
				specific.SuppressPrefixlen = 0
				rules = append(rules, specific)
			}
		}
	}
	for _, a := range eth0.addresses {
		for _, table := range sets.List(tables) {
			if familyOf(a) == family {
				rules = append(rules, ruleFrom(a, replyStage, table))
			}
		}
	}
	return rules
}
