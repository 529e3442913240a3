// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

const (
	// firstTable plus a link's index in the pod is the number of that link's own routing table. The offset keeps the
	// number above the tables that administrators and other plugins use.
	firstTable = 1 << 20
	// rulePriority is the priority of the rules that select those tables. It comes after the kernel's rule for local
	// addresses and before the rule for the main table.
	rulePriority = 1000
	// boundPriority is the priority of the rules for sockets that are bound to an interface instead of an address.
	boundPriority = rulePriority + 1
	// ruleProtocol marks these rules (FRA_PROTOCOL), so that cleanup removes no other rules. The kernel assigns no
	// meaning to the number.
	ruleProtocol = 78
)

// configure adds the network's addresses, routes and rules to a link that is up in the pod. If resuming is true, an
// earlier attempt may have added some of them already. configure undoes nothing on failure: the kernel drops the
// addresses and routes when the link leaves, and the caller removes the rules.
func (m *Mover) configure(pod *nic.Place, index int, config types.DeviceConfig, resuming bool) error {
	if config.CNI != nil {
		return m.configureLikeCNI(pod, index, config)
	}
	n := config.InPod()
	alreadyAdded := func(err error) bool { return resuming && errors.Is(err, unix.EEXIST) }
	// If address steps run, the link enters the pod without its configuration. The flag resuming alone therefore does
	// not mean that the link was configured before.
	wasConfigured := resuming && len(n.Addresses) == 0
	for _, a := range n.Addresses {
		if err := addAddress(pod, index, a); alreadyAdded(err) {
			wasConfigured = true
		} else if err != nil {
			return err
		}
	}
	table := vrfTable(config.LinkSettings().VRF)
	if n.PolicyRouting {
		table = firstTable + index
		for _, a := range n.Addresses {
			if err := policyRoute(pod, index, table, a.Addr(), a.Masked()); err != nil && !alreadyAdded(err) {
				return err
			}
		}
	}
	for _, r := range n.Routes {
		route := kernelRoute(r, index, table)
		err := addRoute(pod, route)
		if err != nil && !(alreadyAdded(err) && (wasConfigured || linkHasRoute(pod, route))) {
			return routeError(r, err)
		}
	}
	return addRailRoutes(pod, index, n.Routes)
}

func addAddress(pod *nic.Place, index int, a netip.Prefix) error {
	addr := &netlink.Addr{IPNet: netipx.PrefixIPNet(a)}
	if a.Addr().Is6() {
		addr.Flags = unix.IFA_F_NODAD // the address is unique to the pod, so it can be used at once
	}
	if err := pod.AddAddr(index, addr); err != nil {
		return fmt.Errorf("add address %s: %w", a, err)
	}
	return nil
}

// policyRoute selects the table for the address, and adds the route to the address's subnet to that table.
func policyRoute(pod *nic.Place, index, table int, from netip.Addr, subnet netip.Prefix) error {
	if err := ignoreExisting(pod.AddRoute(subnetRoute(index, table, from, subnet))); err != nil {
		return fmt.Errorf("add route to %s to table %d: %w", subnet, table, err)
	}
	return selectTable(pod, index, table, from)
}

func subnetRoute(index, table int, from netip.Addr, subnet netip.Prefix) *netlink.Route {
	route := &netlink.Route{LinkIndex: index, Dst: netipx.PrefixIPNet(subnet), Scope: netlink.SCOPE_LINK, Table: table}
	if from.Is4() {
		route.Src = from.AsSlice()
	}
	return route
}

// selectTable adds the rules that select a table for traffic from an address, and for sockets that are bound to its
// link. It is idempotent.
func selectTable(pod *nic.Place, index, table int, from netip.Addr) error {
	link, err := pod.ByIndex(index)
	if err != nil || link == nil {
		return cmp.Or(err, ErrLinkGone)
	}
	bound := newRule(familyOf(from), boundPriority, table)
	bound.OifName = link.Attrs().Name
	return addRules(pod, []*netlink.Rule{ruleFrom(from, table), bound})
}

func newRule(family, priority, table int) *netlink.Rule {
	rule := netlink.NewRule()
	rule.Family, rule.Priority, rule.Table, rule.Protocol = family, priority, table, ruleProtocol
	return rule
}

func ruleFrom(a netip.Addr, table int) *netlink.Rule {
	rule := newRule(familyOf(a), rulePriority, table)
	rule.Src = netipx.AddrIPNet(a)
	return rule
}

// addRules adds those of the rules that the pod lacks.
func addRules(pod *nic.Place, rules []*netlink.Rule) error {
	for _, rule := range rules {
		if err := ignoreExisting(pod.AddRule(rule)); err != nil {
			return fmt.Errorf("add a routing rule for table %d: %w", rule.Table, err)
		}
	}
	return nil
}

// ruleSources returns the addresses of a device's link that may be the source of a routing rule in the pod.
func ruleSources(dev types.Device, config types.DeviceConfig) (addrs []netip.Addr) {
	if n := config.InPod(); n != nil && (n.PolicyRouting || config.CNISettings().SourceRouting != nil) {
		for _, a := range n.Addresses {
			addrs = append(addrs, a.Addr())
		}
	}
	for _, a := range hostAddressing(dev, config).Addresses {
		addrs = append(addrs, a.Local)
	}
	return addrs
}

// removeRules removes the rules that this package added for the source addresses. The kernel keeps rules in the pod
// after the link has left.
func removeRules(pod *nic.Place, from []netip.Addr) error {
	for _, a := range from {
		want := ruleFrom(a, 0)
		rules, err := pod.Rules(want.Family)
		if lacksFamily(err) {
			continue
		}
		if err != nil {
			return err
		}
		for _, rule := range rules {
			if rule.Protocol != ruleProtocol || rule.Src == nil || rule.Src.String() != want.Src.String() {
				continue
			}
			want.Table = rule.Table
			bound := newRule(want.Family, boundPriority, rule.Table)
			if err := errors.Join(pod.DeleteRule(bound), pod.DeleteRule(want)); err != nil {
				return fmt.Errorf("remove the rule from %s to table %d: %w", a, rule.Table, err)
			}
		}
	}
	return nil
}

// lacksFamily reports whether a request failed because the kernel was built or booted without its address family.
func lacksFamily(err error) bool {
	return errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP)
}
