// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Traffic from a link's addresses follows the routes on that link, and then its gateway. An attach or a lease adds only
// the rule that selects the gateway's table for the link's own address. This file derives the others from that rule:
//
//	32765: from 192.168.1.50 lookup main suppress_ifgroup 0
//	32765: from 192.168.1.0/24 iif lo lookup main suppress_ifgroup 0
//	32765: from 192.168.1.0/24 iif lo lookup firstTable+index
//	32765: from 192.168.1.50 lookup firstTable+index
//
// A learned route and a floating address thus work at once, also while the agent is down. "iif lo" leaves out forwarded
// packets. linkroutes.go has the rules for the main table.

// gatewayGroup tells such a link from eth0 and from tunnels, because a rule can test only the link group of a route's
// interface. A link that an earlier release has attached is not in this group, and so keeps its paths.
const gatewayGroup = 79

// JoinGatewayGroup marks a link that can get a table of its own. A converted network gets only what its plugins would
// give it, and a VRF needs no rules.
func JoinGatewayGroup(pod *nic.Place, link netlink.LinkAttrs, config types.DeviceConfig, resuming bool) error {
	n := config.InPod()
	cni := config.CNISettings()
	hasTable := n.PolicyRouting || n.SLAAC != nil || (config.CNI == nil && (n.DHCP != nil || config.KeepAddresses))
	if !hasTable || cni.SourceRouting != nil || cni.Plugin == types.PluginAMDHostDevice ||
		config.LinkSettings().VRF.Name != "" {
		return nil
	}
	if resuming {
		own, err := listOwnRules(pod, netlink.FAMILY_ALL)
		if err != nil || slices.ContainsFunc(own, func(r ownRule) bool { return isTableOf(link.Index, r.Table) }) {
			return err
		}
	}
	if err := pod.Change(link.Index, rtlink.Change{Group: new(uint32(gatewayGroup))}); err != nil {
		return fmt.Errorf("set the link group of %s: %w", link.Name, err)
	}
	return nil
}

func isTableOf(link, table int) bool {
	return table == firstTable+link || table == firstLeaseTable+link ||
		(table >= sourceTable(link, 0) && table < sourceTable(link, 0)+tablesPerLink)
}

// podLinks are the links of a pod, and their addresses.
type podLinks struct {
	links []netlink.Link
	addrs []netlink.Addr
}

// planGateways returns the rules that follow from the given ones. It adds the routes of one link to the update.
func (u *update) planGateways(pod *nic.Place, lister *routeLister, addrs []netlink.Addr, given []*netlink.Rule,
	index int,
) (rules []*netlink.Rule, _ error) {
	if len(inStages(given, sourceStage, leaseStage)) == 0 {
		return nil, nil
	}
	links, err := pod.List()
	if err != nil {
		return nil, err
	}
	all := podLinks{links, addrs}
	given = given[:min(len(given), maxGatewayRules)]
	examined := 0
	for _, l := range links {
		link := l.Attrs().Index
		if l.Attrs().Group != gatewayGroup {
			continue
		}
		var own []*netlink.Rule
		for _, r := range given {
			if isTableOf(link, r.Table) {
				own = append(own, r)
			}
		}
		if len(own) == 0 {
			continue
		}
		examined++
		if examined > maxLinks || len(rules) >= maxGatewayRules {
			break
		}
		added := all.forAddedAddresses(link, inStages(own, sourceStage), given, addedStage)
		routed, err := u.planLinkRoutes(lister, all, link, append(inStages(own, sourceStage, boundStage), added...), index)
		if err != nil {
			return nil, err
		}
		leased := all.forAddedAddresses(link, inStages(own, leaseStage), given, addedLeaseStage)
		rules = slices.Concat(rules, routed, added,
			all.pastOtherNetworks(link, append(inStages(own, leaseStage, lastStage), leased...)), leased)
	}
	return rules[:min(len(rules), maxGatewayRules)], nil
}

// maxLinks limits the links of a pod that get routes or rules, because each costs a pass over all links and addresses.
// A pod can create any number.
const maxLinks = 64

// maxGatewayRules limits the work that a pod can cause, because its addresses and its prefix lengths multiply.
const maxGatewayRules = 1024

func inStages(rules []*netlink.Rule, stages ...stage) []*netlink.Rule {
	var found []*netlink.Rule
	for _, r := range rules {
		if slices.Contains(stages, stage(r.Protocol)) {
			found = append(found, r)
		}
	}
	return found
}

// forAddedAddresses routes the addresses that the workload adds to a link like the link's own. selecting has the rule
// that selects a table for each own address. The given rules of that address and stage are repeated in the stage s.
func (p podLinks) forAddedAddresses(link int, selecting, given []*netlink.Rule, s stage) (rules []*netlink.Rule) {
	if len(selecting) == 0 {
		return nil
	}
	var covered []netip.Prefix
	repeat := func(model *netlink.Rule, from netip.Prefix) {
		covered = append(covered, from)
		for _, r := range given {
			if r.Protocol == model.Protocol && sourceOf(r) == sourceOf(model) {
				rule := *r
				rule.Src = netipx.PrefixIPNet(from)
				rule.IifName = "lo"
				rule.Protocol = uint8(s)
				rules = append(rules, &rule)
			}
		}
	}
	selecting = selecting[:min(len(selecting), 2*types.MaxAddresses)] // a pod can forge any number
	subnets := p.subnets(link)
	shared := map[netip.Prefix]bool{}
	for _, r := range selecting {
		covered = append(covered, sourceOf(r))
		for _, subnet := range subnets {
			if !subnet.Contains(sourceOf(r).Addr()) || slices.Contains(covered, subnet) || shared[subnet] {
				continue
			}
			shared[subnet] = p.isShared(subnet, link)
			if !shared[subnet] {
				repeat(r, subnet)
				break
			}
		}
	}
	for _, a := range append(unicast(p.addrs, link, netlink.FAMILY_ALL), p.stackedAddresses(link)...) {
		from := netip.PrefixFrom(a, a.BitLen())
		model := slices.IndexFunc(selecting, func(r *netlink.Rule) bool { return r.Family == familyOf(a) })
		if model >= 0 && len(covered) < maxSources && !slices.ContainsFunc(covered, from.Overlaps) {
			repeat(selecting[model], from)
		}
	}
	return rules
}

// pastOtherNetworks routes the packets from a leased or advertised address to the subnets of the pod's other networks
// through the link's router. Their requests have come that way, and a router that tracks connections must see the
// replies too. candidates include the rules that select the table of that router.
func (p podLinks) pastOtherNetworks(link int, candidates []*netlink.Rule) (rules []*netlink.Rule) {
	// An IPv4 link has one lease, whose rule is given. In IPv6, the given rule matches no packet; see slaac.go.
	selecting := slices.DeleteFunc(candidates, func(r *netlink.Rule) bool {
		return !isTableOf(link, r.Table) || (r.Family == netlink.FAMILY_V6) != (stage(r.Protocol) == addedLeaseStage)
	})
	if len(selecting) == 0 {
		return nil
	}
	own := p.subnets(link)
	for _, l := range p.links {
		if l.Attrs().Group != gatewayGroup || len(rules) >= maxLinks {
			continue
		}
		for _, subnet := range p.subnets(l.Attrs().Index) {
			for _, r := range selecting[:min(len(selecting), 1+MaxAdvertised)] {
				if familyOf(subnet.Addr()) == r.Family && !slices.ContainsFunc(own, subnet.Overlaps) {
					rule := *r
					rule.Dst = netipx.PrefixIPNet(subnet)
					rule.Protocol = uint8(addedLeaseStage)
					rules = append(rules, &rule)
				}
			}
		}
	}
	return rules
}

// stackedAddresses returns the floating addresses on a link's virtual MAC addresses. It omits one with a subnet of its
// own, whose neighbors the link's table would look for behind the gateway.
func (p podLinks) stackedAddresses(link int) (found []netip.Addr) {
	own := p.links[slices.IndexFunc(p.links, func(l netlink.Link) bool { return l.Attrs().Index == link })]
	stacked := map[int]bool{}
	subnets := p.subnets(link)
	for _, l := range p.links {
		attrs := l.Attrs()
		isSibling := own.Type() == "macvlan" && attrs.ParentIndex == own.Attrs().ParentIndex
		stacked[attrs.Index] = holdsFor(link, l) && (attrs.ParentIndex == link || isSibling)
	}
	for _, a := range p.addrs {
		prefix, _ := netipx.FromStdIPNet(a.IPNet)
		if stacked[a.LinkIndex] && prefix.Addr().IsGlobalUnicast() &&
			(prefix.IsSingleIP() || slices.Contains(subnets, prefix.Masked())) {
			found = append(found, prefix.Addr())
		}
	}
	return found
}

// maxSources limits the addresses and subnets of a link that get rules. A pod can add any number.
const maxSources = 64

// sourceOf returns the zero prefix for a rule without a source.
func sourceOf(r *netlink.Rule) (from netip.Prefix) {
	if r.Src != nil {
		from, _ = netipx.FromStdIPNet(r.Src)
	}
	return from
}

// subnets returns the subnets of a link's addresses. A rule for one that contains the unspecified address would also
// take the sockets that have no address yet.
func (p podLinks) subnets(link int) (subnets []netip.Prefix) {
	for _, a := range p.addrs {
		prefix, _ := netipx.FromStdIPNet(a.IPNet)
		if subnet := prefix.Masked(); a.LinkIndex == link && !subnet.Addr().IsUnspecified() &&
			len(subnets) < maxSources && !slices.Contains(subnets, subnet) {
			subnets = append(subnets, subnet)
		}
	}
	return subnets
}

// isShared reports whether another interface, which must answer for itself, has an address in a link's subnet.
func (p podLinks) isShared(subnet netip.Prefix, link int) bool {
	holders := map[int]bool{}
	for _, a := range p.addrs {
		if addr, _ := netipx.FromStdIP(a.IP); a.LinkIndex != link && subnet.Contains(addr) {
			holders[a.LinkIndex] = true
		}
	}
	return slices.ContainsFunc(p.links, func(l netlink.Link) bool { return holders[l.Attrs().Index] && !holdsFor(link, l) })
}

// holdsFor reports whether another link merely holds floating addresses for a link. The kernel gives a macvlan on a
// macvlan the node's NIC as its parent, so only the MAC address (RFC 9568) shows that it is the one of VRRP.
func holdsFor(link int, other netlink.Link) bool {
	attrs := other.Attrs()
	if IsSubinterface(other.Type()) && attrs.Alias == "" {
		isOnLink := attrs.ParentIndex == link && attrs.NetNsID < 0
		return isOnLink || bytes.HasPrefix(attrs.HardwareAddr, []byte{0, 0, 0x5e, 0})
	}
	return attrs.Flags&net.FlagLoopback != 0 || (other.Type() == "dummy" && attrs.Alias == "")
}
