// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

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

// firstTable plus a link's index in the pod is the number of that link's own routing table. The offset keeps the number
// above the tables that administrators and other plugins use.
const firstTable = 1 << 20

// All rules of this package have the last priority before the kernel's rule for the main table. The workload's own
// rules therefore come first, even Istio's of priority 32764, and those to which the kernel gives a priority.
const rulePriority, mainPriority = 32765, 32766

// stage is the position of a rule among this package's rules. The kernel tries the rules of one priority in the order
// in which they were added, so ruleorder.go sorts them by stage. A rule's protocol (FRA_PROTOCOL) holds its stage, and
// tells it from the rules of others. The kernel assigns no meaning to these numbers.
type stage uint8

const (
	// lengthStage and onLinkStage try the workload's routes on a link before that link's own table.
	lengthStage stage = 107 + iota
	onLinkStage
	// addedStage is sourceStage for the addresses that the workload adds.
	addedStage
	// sourceStage and boundStage select a link's own table for its addresses, and for sockets that are bound to it.
	sourceStage
	boundStage
	// replyStage routes the packets from the addresses of eth0, and skipStage keeps them from the later stages.
	replyStage
	skipStage
	// exemptStage lets a subinterface's own addresses reach the node through the switch.
	exemptStage
	keptStage
	leaseStage
	// exceptionStage selects the main table for what preferredStage must not get.
	exceptionStage
	preferredStage
	// primaryStage keeps the cluster on eth0 if a converted network has taken the default route.
	primaryStage
	// lastStage has the router of a lease whose device also has a preferred route.
	lastStage
	// addedLeaseStage is leaseStage for the addresses that the workload adds, and for the subnets of other networks.
	addedLeaseStage
	// besideClusterStage keeps the links' own addresses from clusterStage, which selects the tables of cluster.go.
	besideClusterStage
	clusterStage
)

// position orders the stages. Running pods have their numbers, which leave no gaps for the later ones.
func (s stage) position() int {
	const gap = 3
	switch s {
	case addedLeaseStage:
		return keptStage.position() - 1
	case besideClusterStage:
		return leaseStage.position() + 1
	case clusterStage:
		return leaseStage.position() + 2
	}
	return gap * int(s)
}

// derivedStages have the rules that follow from the other rules and from the pod's addresses and routes.
var derivedStages = []stage{
	lengthStage, onLinkStage, addedStage, replyStage, skipStage, exemptStage, addedLeaseStage, besideClusterStage,
}

func newRule(family int, s stage, table int) *netlink.Rule {
	rule := netlink.NewRule()
	rule.Family = family
	rule.Priority = rulePriority
	rule.Table = table
	rule.Protocol = uint8(s)
	return rule
}

func ruleFrom(a netip.Addr, s stage, table int) *netlink.Rule {
	rule := newRule(familyOf(a), s, table)
	rule.Src = netipx.AddrIPNet(a)
	return rule
}

// specificRule selects the main table for destinations for which that table has more than a default route.
func specificRule(family int, s stage) *netlink.Rule {
	rule := newRule(family, s, unix.RT_TABLE_MAIN)
	rule.SuppressPrefixlen = 0
	return rule
}

// RemoveRules removes the rules that the device's link has left behind in the pod. Call [Router.KeepPrimary]
// afterwards.
func RemoveRules(pod *nic.Place, dev types.Device, config types.DeviceConfig) error {
	err := removeSourceRules(pod, ruleSources(dev, config))
	for _, family := range preferredFamilies(config) {
		err = errors.Join(err, removePreferredRules(pod, family))
	}
	return err
}

// ruleSources returns the addresses of a device's link that may be the source of a routing rule in the pod.
func ruleSources(dev types.Device, config types.DeviceConfig) (addrs []netip.Addr) {
	if n := config.InPod(); n != nil &&
		(n.PolicyRouting || n.DHCP != nil || len(n.KeepOnEth0) > 0 || config.CNISettings().SourceRouting != nil) {
		for _, a := range n.Addresses {
			addrs = append(addrs, a.Addr())
		}
	}
	if s := config.SLAAC(); s != nil {
		addrs = append(addrs, s.InterfaceID)
	}
	for _, a := range HostAddressing(dev, config).Addresses {
		addrs = append(addrs, a.Local)
	}
	return addrs
}

// removeSourceRules removes the rules that this package added for the source addresses. The kernel keeps rules in the
// pod after the link has left.
func removeSourceRules(pod *nic.Place, from []netip.Addr) error {
	for _, a := range from {
		own, err := listOwnRules(pod, familyOf(a))
		if lacksFamily(err) {
			continue
		}
		if err != nil {
			return err
		}
		tables := map[int]bool{}
		for _, rule := range own {
			isFrom := rule.Src.String() == netipx.AddrIPNet(a).String()
			tables[rule.Table] = tables[rule.Table] || isFrom && rule.stage == sourceStage
			if !isFrom && (rule.stage != boundStage || !tables[rule.Table]) {
				continue
			}
			if err := pod.DeleteRule(rule.Rule); err != nil {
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
