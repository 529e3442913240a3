// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// A second network must take nothing from a pod that the pod had on eth0. This file reads that interface, and keeps
// the rules of node.go and replies.go up to date. Both follow from the kernel's state alone, so they also cover running
// pods after an upgrade, and addresses from SLAAC or from the pod itself.

const primaryInterface = "eth0"

// primary describes the interface that the pod's CNI plugin has created. Its index is 0 if the pod has none.
type primary struct {
	index, mtu int
	addresses  []netip.Addr
	families   []int
	// routes are its routes in the main table and in primaryTable, in the families of its addresses. The kernel prefers
	// earlier ones.
	routes []netlink.Route
	// ofPod has the addresses of all links, so that one list serves a whole update.
	ofPod []netlink.Addr
}

func readPrimary(pod *nic.Place, lister *routeLister) (eth0 primary, err error) {
	eth0.ofPod, err = pod.Addrs(0)
	if err != nil {
		return eth0, err
	}
	link, err := pod.ByName(primaryInterface)
	if err != nil || link == nil {
		return eth0, err
	}
	eth0.index = link.Attrs().Index
	eth0.mtu = link.Attrs().MTU
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		own := unicast(eth0.ofPod, eth0.index, family)
		slices.SortFunc(own, netip.Addr.Compare)
		own = slices.Compact(own)
		if len(own) == 0 {
			continue
		}
		eth0.families = append(eth0.families, family)
		eth0.addresses = append(eth0.addresses, own[:min(len(own), types.MaxAddresses)]...) // a pod can add any number
		for _, table := range []int{unix.RT_TABLE_MAIN, primaryTable} {
			routes, err := lister.list(
				routeFilter{family: family, table: table, link: eth0.index, limit: maxListedRoutes})
			if err != nil {
				return eth0, err
			}
			eth0.routes = append(eth0.routes, routes...)
		}
	}
	eth0.routes = slices.DeleteFunc(eth0.routes, func(r netlink.Route) bool {
		return r.LinkIndex != eth0.index || r.Priority == nodeMetric
	})
	slices.SortStableFunc(eth0.routes, func(a, b netlink.Route) int {
		return cmp.Or(slices.Compare(b.Dst.Mask, a.Dst.Mask), cmp.Compare(a.Priority, b.Priority))
	})
	return eth0, nil
}

// routeTo returns a route for the table that sends the prefix to the next hop that eth0 has for it, or nil.
func (eth0 primary) routeTo(to netip.Prefix, table int) *netlink.Route {
	for _, r := range eth0.routes {
		if ipspec.Covers(destination(r), to) {
			r.Dst = netipx.PrefixIPNet(to)
			r.Table = table
			return &r
		}
	}
	return nil
}

// ErrRoutesOutdated describes a pod whose [Status] is outdated. That is no fault, because pods may change their own
// addresses.
var ErrRoutesOutdated = errors.New(
	"the agent's routes and rules no longer match the addresses and routes of the pod and its node")

// Status is the result of [Router.CheckPrimary].
type Status struct {
	// IsOutdated is true if [Router.KeepPrimary] would change a route or a rule.
	IsOutdated bool
	// FollowsNode is true if the pod's routes also depend on the node's addresses.
	FollowsNode bool
}

// CheckPrimary reports whether the pod needs [Router.KeepPrimary] with the same arguments. It changes nothing.
func (rt *Router) CheckPrimary(host, pod *nic.Place, kind string, index int) (Status, error) {
	u, err := rt.planPrimary(host, pod, kind, index)
	if err != nil {
		return Status{}, err
	}
	return Status{IsOutdated: len(u.routes)+len(u.stale)+len(u.missing) > 0, FollowsNode: u.followsNode}, nil
}

// KeepPrimary updates the pod's routes through eth0 and the order of its rules, after a link of the given kind has
// arrived or changed. index is 0 if the link has left.
func (rt *Router) KeepPrimary(host, pod *nic.Place, kind string, index int) error {
	unlock, err := rt.podLocks.Lock(context.Background(), pod.NS.ID)
	if err != nil {
		return err
	}
	defer unlock()
	u, err := rt.planPrimary(host, pod, kind, index)
	if err != nil {
		return err
	}
	return rt.applyUpdate(pod, u)
}

// update is a change of the routes through eth0, and of this package's rules.
type update struct {
	routes         []routeChange
	stale, missing []*netlink.Rule
	// followsNode is true if the update also depends on the node's addresses.
	followsNode bool
}

// planPrimary returns the update that the pod needs.
func (rt *Router) planPrimary(host, pod *nic.Place, kind string, index int) (u update, _ error) {
	lister := rt.routesOf(pod.NS)
	defer lister.close()
	eth0, eth0Err := readPrimary(pod, lister)
	present, err := listOwnRules(pod, netlink.FAMILY_ALL)
	if err := errors.Join(eth0Err, err); err != nil {
		return u, err
	}
	if len(present) > maxOwnRules {
		return u, nil
	}
	if err := u.planDefaultRoutes(lister, &eth0); err != nil {
		return u, err
	}
	wanted, err := u.planReplies(lister, eth0, index)
	if err != nil {
		return u, err
	}
	given := keptRules(present, derivedStages...)
	if err := u.planKept(lister, eth0, given); err != nil {
		return u, err
	}
	if err := u.planRouters(lister, given, index); err != nil {
		return u, err
	}
	ofGateways, err := u.planGateways(pod, lister, eth0.ofPod, given, index)
	if err != nil {
		return u, err
	}
	given, err = u.planCluster(pod, lister, eth0, rt.cluster(), given, index)
	if err != nil {
		return u, err
	}
	// In replyStage, the cluster's tables precede the main table, which an advertisement can change at any time.
	wanted = slices.Concat(given, wanted, ofGateways)
	if IsSubinterface(kind) || kind == "bond" ||
		slices.ContainsFunc(present, func(r ownRule) bool { return r.stage == exemptStage }) {
		u.followsNode = true
		hidden, err := rt.hiddenAddresses(host, pod, eth0.ofPod)
		if err != nil {
			return u, fmt.Errorf("find the node's addresses that the pod cannot reach: %w", err)
		}
		exempt, err := u.planNode(hidden, lister, eth0)
		if err != nil {
			return u, err
		}
		wanted = append(wanted, exempt...)
	}
	present, wanted = keepFormerRules(present, wanted)
	wanted = append(wanted, eth0.skipRules(wanted)...)
	u.changeRules(netlink.FAMILY_V4, present, wanted)
	u.changeRules(netlink.FAMILY_V6, present, wanted)
	return u, nil
}

// applyUpdate changes the routes before the rules, so that no rule selects an incomplete table.
func (rt *Router) applyUpdate(pod *nic.Place, u update) error {
	var refusal error
	for _, change := range u.routes {
		// Each change is a plan of its own, so that a refused route does not keep the others out.
		single := plan{routes: []routeChange{change}}
		if err := single.apply(pod, false); err != nil && refusal == nil {
			refusal = err
		}
	}
	// The routes are copies of the pod's own, and a pod that has broken those must not mark its node as Degraded.
	if refusal != nil {
		rt.log.Warn("Cannot copy a route of a pod; check the next hops of its interfaces",
			"netns", pod.NS.Path, "error", refusal)
	}
	for _, rule := range u.missing {
		if err := appendRule(pod, rule); err != nil {
			return fmt.Errorf("add a routing rule for table %d: %w", rule.Table, err)
		}
	}
	for _, rule := range u.stale {
		if err := deleteRule(pod, rule); err != nil {
			return fmt.Errorf("remove the outdated routing rule of priority %d: %w", rule.Priority, err)
		}
	}
	return nil
}
