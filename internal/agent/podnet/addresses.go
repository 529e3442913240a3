// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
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
	// ruleProtocol marks these rules (FRA_PROTOCOL), so that cleanup removes no other rules. The kernel assigns no
	// meaning to the number.
	ruleProtocol = 78
)

// configure adds the network's addresses, routes and rules to a link that is up in the pod. If resuming is true, an
// earlier attempt may have added some of them already. configure undoes nothing on failure: the kernel drops the
// addresses and routes when the link leaves, and the caller removes the rules.
func configure(pod *nic.Place, index int, config types.DeviceConfig, resuming bool) error {
	n := config.InPod()
	alreadyAdded := func(err error) bool { return resuming && errors.Is(err, unix.EEXIST) }
	// If address steps run, the link enters the pod without its configuration. The flag resuming alone therefore does
	// not mean that the link was configured before.
	wasConfigured := resuming && len(n.Addresses) == 0
	for _, a := range n.Addresses {
		addr := &netlink.Addr{IPNet: netipx.PrefixIPNet(a)}
		if a.Addr().Is6() {
			addr.Flags = unix.IFA_F_NODAD // the address is unique to the pod, so it can be used at once
		}
		if err := pod.AddAddr(index, addr); alreadyAdded(err) {
			wasConfigured = true
		} else if err != nil {
			return fmt.Errorf("add address %s: %w", a, err)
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
	return nil
}

// policyRoute adds a rule that selects the table for traffic from the address, and adds the route to the address's
// subnet to that table.
func policyRoute(pod *nic.Place, index, table int, from netip.Addr, subnet netip.Prefix) error {
	route := &netlink.Route{LinkIndex: index, Dst: netipx.PrefixIPNet(subnet), Scope: netlink.SCOPE_LINK, Table: table}
	if from.Is4() {
		route.Src = from.AsSlice()
	}
	if err := pod.AddRoute(route); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add route to %s to table %d: %w", subnet, table, err)
	}
	if err := pod.AddRule(ruleFrom(from, table)); err != nil {
		return fmt.Errorf("add rule from %s to table %d: %w", from, table, err)
	}
	return nil
}

func ruleFrom(a netip.Addr, table int) *netlink.Rule {
	rule := netlink.NewRule()
	rule.Family = familyOf(a)
	rule.Src = netipx.AddrIPNet(a)
	rule.Table, rule.Priority, rule.Protocol = table, rulePriority, ruleProtocol
	return rule
}

// ruleSources returns the addresses of a device's link that may be the source of a routing rule in the pod.
func ruleSources(dev types.Device, config types.DeviceConfig) (addrs []netip.Addr) {
	if n := config.InPod(); n != nil && n.PolicyRouting {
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
			if err := pod.DeleteRule(want); err != nil {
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
