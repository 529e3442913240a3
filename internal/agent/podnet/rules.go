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
	// boundPriority is the priority of the rules for sockets that are bound to an interface instead of an address.
	boundPriority = rulePriority + 1
	// ruleProtocol marks these rules (FRA_PROTOCOL), so that cleanup removes no other rules. The kernel assigns no
	// meaning to the number.
	ruleProtocol = 78
)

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

// specificRule selects the main table for destinations for which that table has more than a default route.
func specificRule(family, priority int) *netlink.Rule {
	rule := newRule(family, priority, unix.RT_TABLE_MAIN)
	rule.SuppressPrefixlen = 0
	return rule
}

// firstLike returns a request that deletes the first rule with the family, priority, protocol and source of another,
// whatever else it selects.
func firstLike(other netlink.Rule) *netlink.Rule {
	rule := newRule(other.Family, other.Priority, unix.RT_TABLE_UNSPEC)
	rule.Protocol, rule.Src = other.Protocol, other.Src
	return rule
}

// ruleSources returns the addresses of a device's link that may be the source of a routing rule in the pod.
func ruleSources(dev types.Device, config types.DeviceConfig) (addrs []netip.Addr) {
	if n := config.InPod(); n != nil &&
		(n.PolicyRouting || n.DHCP != nil || len(n.KeepOnEth0) > 0 || config.CNISettings().SourceRouting != nil) {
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
			if rule.Priority == rulePriority {
				err = pod.DeleteRule(newRule(want.Family, boundPriority, rule.Table))
			}
			if err := errors.Join(err, pod.DeleteRule(firstLike(rule))); err != nil {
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
