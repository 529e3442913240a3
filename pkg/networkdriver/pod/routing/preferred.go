// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// A preferred default route is in its own table, so the routes of the pod's CNI plugin stay unchanged, and they apply
// again as soon as the interface is gone. Rules select the table for everything except:
//
//   - destinations for which the main table has a route other than its default route,
//   - destinations in the cluster, and
//   - packets from the addresses of eth0, which skip these rules; see replies.go.
//
// The number of the table cannot collide with a link's own table, because no link has index 0.
const preferredTable = firstTable

// preferredFamilies returns the netlink address families of the device's routes in the preferred table.
func preferredFamilies(config types.DeviceConfig) (families []int) {
	if n := config.InPod(); n != nil && !config.CNISettings().ReplaceDefaultRoutes {
		for _, r := range n.Routes {
			if r.Preferred {
				families = append(families, familyOf(r.To.Addr()))
			}
		}
	}
	if s := config.SLAAC(); s != nil && s.DefaultRoute {
		families = append(families, netlink.FAMILY_V6)
	}
	slices.Sort(families)
	return slices.Compact(families)
}

func familyOf(a netip.Addr) int {
	if a.Is6() {
		return netlink.FAMILY_V6
	}
	return netlink.FAMILY_V4
}

// clusterRules returns the rules that select a table for the cluster's ranges.
func clusterRules(cluster *netipx.IPSet, family int, s stage, table int) (rules []*netlink.Rule) {
	if cluster == nil {
		return nil
	}
	for _, cidr := range cluster.Prefixes() {
		if familyOf(cidr.Addr()) == family {
			rule := newRule(family, s, table)
			rule.Dst = netipx.PrefixIPNet(cidr)
			rules = append(rules, rule)
		}
	}
	return rules
}

// exceptions returns the rules that keep the cluster from the preferred table.
func (c clusterRanges) exceptions(family int) []*netlink.Rule {
	var all netipx.IPSetBuilder
	// A node serves its pods at link-local addresses, as with NodeLocal DNS, and no router forwards them.
	all.AddPrefix(netip.MustParsePrefix("169.254.0.0/16"))
	for _, prefix := range slices.Concat(c.protected(), c.found.Nodes) {
		all.AddPrefix(prefix)
	}
	return clusterRules(setOf(&all), family, exceptionStage, unix.RT_TABLE_MAIN)
}

// followExceptions updates the exceptions among the given rules. It removes none while the ranges are unknown, because
// that would cut the pod off.
func (c clusterRanges) followExceptions(given []*netlink.Rule) []*netlink.Rule {
	var wanted []*netlink.Rule
	for _, r := range inStages(given, preferredStage) {
		wanted = append(wanted, c.exceptions(r.Family)...)
	}
	keys := sets.New[string]()
	for _, r := range wanted {
		keys.Insert(ruleKey(r))
	}
	isOutdated := func(r *netlink.Rule) bool {
		return c.isComplete() && stage(r.Protocol) == exceptionStage && r.Dst != nil && !keys.Has(ruleKey(r))
	}
	return append(slices.DeleteFunc(slices.Clone(given), isOutdated), wanted...)
}

// removePreferredRules removes the rules of a family, unless another interface still has a preferred route.
func removePreferredRules(pod *nic.Place, family int) error {
	routes, err := pod.Routes(family, &netlink.Route{Table: preferredTable}, netlink.RT_FILTER_TABLE)
	if err != nil || len(routes) > 0 {
		return err
	}
	rules, err := listOwnRules(pod, family)
	if err != nil {
		return err
	}
	for _, rule := range slices.Backward(rules) {
		if rule.stage != exceptionStage && rule.stage != preferredStage {
			continue
		}
		if err := pod.DeleteRule(rule.Rule); err != nil {
			return fmt.Errorf("remove the rules of a preferred route: %w", err)
		}
	}
	return nil
}
