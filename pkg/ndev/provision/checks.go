// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
)

// This file keeps a new or changed network from harming other networks and hosts.

// check completes a plan with what the cluster has, and refuses a network that cannot work there.
func (c *Cluster) check(ctx context.Context, s *state, p *plan, isNew bool) error {
	nodes, err := c.readNodeLabels(ctx)
	if err != nil {
		return err
	}
	p.nodes = selectedBy(p.network, nodes)
	switch {
	case len(nodes) == 0:
		return errors.New("the cluster has no CiliumNode yet; wait until the driver's agents are ready")
	case len(p.nodes) == 0:
		return fmt.Errorf("--selector: no node has the labels %s", nodesOf(p.network))
	}
	names, _ := namespacesOf(&p.Spec)
	if err := c.checkNamespaces(ctx, names); err != nil {
		return err
	}
	networks, err := s.networks()
	if err != nil {
		return err
	}
	configs, err := s.configs()
	if err != nil {
		return err
	}
	if isNew {
		p.copyFrom(networks, nodes, configs)
	}
	if err := p.checkNodes(configs, isNew); err != nil || !isNew {
		return err
	}
	segments := segmentsOf(configs, p)
	if conflict := conflictOf(p.network, networks, segments.Between); conflict != "" {
		return fmt.Errorf("%s; choose another --subnet, --range or --vlan", conflict)
	}
	if err := checkSharedVLAN(p.network, networks, segments.Between); err != nil {
		return err
	}
	if err := s.checkOverlap(nil, p.network); err != nil {
		return err
	}
	if err := s.checkRanges(nil, p.network); err != nil {
		return err
	}
	p.warnOfNeighbors(networks, segments)
	p.warnings = slices.Concat(p.warnings, c.checkAddresses(ctx, s, p.network), c.checkResets(ctx, p, configs))
	return nil
}

// checkNamespaces refuses a misspelled name. A caller who may not read namespaces is trusted.
func (c *Cluster) checkNamespaces(ctx context.Context, names []string) error {
	for _, name := range names {
		if _, err := c.read.Kube.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{}); apierrors.IsNotFound(err) {
			return fmt.Errorf("%w; create it first", err)
		}
	}
	return nil
}

// checkOverlap refuses a new subnet that overlaps a range of the cluster. before is nil for a new network.
func (s *state) checkOverlap(before, after *network) error {
	isNew := func(subnet netip.Prefix) bool {
		return before == nil || !before.Spec.SharesRoutesWithEth0() ||
			!slices.ContainsFunc(before.Spec.Subnets, func(s v2alpha1.NetworkSubnet) bool { return s.Prefix() == subnet })
	}
	// Most changes then need not read the cluster's ranges.
	if !slices.ContainsFunc(after.Spec.Subnets, func(s v2alpha1.NetworkSubnet) bool { return isNew(s.Prefix()) }) {
		return nil
	}
	for _, overlap := range s.ranges().Overlaps(&after.Spec) {
		if isNew(overlap.Subnet) {
			return errors.New(overlap.Message())
		}
	}
	return nil
}

// checkRanges refuses to give pods a whole subnet of the nodes' own LAN. before is nil for a new network.
func (s *state) checkRanges(before, after *network) error {
	if cause := s.coveredLAN(before, after); cause != "" {
		return fmt.Errorf("--subnet: %s; add a --range FIRST-LAST that no other host and no DHCP server uses", cause)
	}
	return nil
}

// coveredLAN names a new subnet without ranges that contains a node, or returns "". No probe finds a host of that LAN
// that sleeps, or a lease that its DHCP server will give out later.
func (s *state) coveredLAN(before, after *network) string {
	for _, subnet := range after.Spec.Subnets {
		cidr := subnet.Prefix()
		wasWhole := func(old v2alpha1.NetworkSubnet) bool { return len(old.Ranges) == 0 && old.Prefix() == cidr }
		if len(subnet.Ranges) > 0 || (before != nil && slices.ContainsFunc(before.Spec.Subnets, wasWhole)) {
			continue
		}
		for _, a := range slices.SortedFunc(maps.Keys(s.addresses()), netip.Addr.Compare) {
			if cidr.Contains(a) {
				return fmt.Sprintf("%s contains %s of %s, so pods could take the addresses of that LAN's hosts",
					cidr, a, s.addresses()[a])
			}
		}
	}
	return ""
}

// checkAddresses warns of the hosts and the Services that have addresses of the network.
func (c *Cluster) checkAddresses(ctx context.Context, s *state, n *network) (warnings []string) {
	if len(n.Spec.Subnets) > 0 {
		warnings = protectHosts(n, s.addresses())
	}
	return append(warnings, c.checkLoadBalancers(ctx, s, &n.Spec)...)
}

// protectHosts warns if other hosts are likely to have some of the pods' addresses. If those are in a range, it sets
// the mode Prevent, because the default trusts a range behind a router with proxy ARP.
func protectHosts(n *network, addresses map[netip.Addr]string) (warnings []string) {
	spec := &n.Spec
	flags := fixedFlagsOf(n)
	// A subnet can be a part of the LAN without containing a node.
	isOnLAN := spec.Vlan == 0 && (flags["macvlan"] != "" || flags["ipvlan"] != "" || flags["bridge"] != "")
	managed := spec.ManagedAddresses()
	nodes := slices.SortedFunc(maps.Keys(addresses), netip.Addr.Compare)
	for _, subnet := range spec.Subnets {
		cidr := subnet.Prefix()
		i := slices.IndexFunc(nodes, func(a netip.Addr) bool {
			return cidr.Contains(a) && (len(subnet.Ranges) == 0 || managed.Contains(a))
		})
		var risk string
		switch {
		case i >= 0:
			risk = fmt.Sprintf("The pods' addresses in %s include %s of %s.", cidr, nodes[i], addresses[nodes[i]])
		case isOnLAN && len(subnet.Ranges) == 0 && cidr.Addr().Is4():
			risk = fmt.Sprintf("Other hosts on the NIC's LAN may have addresses in %s.", cidr)
		default:
			continue
		}
		if len(subnet.Ranges) > 0 {
			spec.DuplicateAddressDetection = cmp.Or(spec.DuplicateAddressDetection, v2alpha1.DetectionPrevent)
		}
		if mode := spec.DuplicateAddressDetection; mode == "" || mode == v2alpha1.DetectionPrevent {
			risk += " Pods probe first, which finds only running hosts."
		}
		warnings = append(warnings, risk+" Give it a --range that no other host uses.")
	}
	return warnings
}

// checkSharedVLAN refuses what looks like a mistyped VLAN.
func checkSharedVLAN(n *network, networks []network, segment v2alpha1.SharedSegment) error {
	if cause := sharedVLANOf(n, networks, segment); cause != "" {
		return fmt.Errorf("%s; choose another --vlan, or if that is intended, apply the file that "+
			"--dry-run=client prints", cause)
	}
	return nil
}

// sharedVLANOf names another team's network that has the VLAN with other subnets, or returns "".
func sharedVLANOf(n *network, networks []network, segment v2alpha1.SharedSegment) string {
	subnetsOf := func(n *network) (cidrs []string) {
		for _, subnet := range n.Spec.Subnets {
			cidrs = append(cidrs, subnet.Prefix().String())
		}
		return sorted(cidrs)
	}
	own := subnetsOf(n)
	for _, other := range networks {
		vlan := n.Spec.SharedVLAN(&other.Spec, segment)
		theirs := subnetsOf(&other)
		if other.Name != n.Name && vlan != 0 && len(own) > 0 && len(theirs) > 0 && !slices.Equal(own, theirs) {
			return fmt.Sprintf("the network %s has VLAN %d on the same NIC, with other namespaces and other subnets, so "+
				"the pods of both would reach each other", other.Name, vlan)
		}
	}
	return ""
}

// warnOfNeighbors warns of the networks whose pods can get at the new one.
func (p *plan) warnOfNeighbors(networks []network, segments *l2segment.Table) {
	own := p.Spec.AllowedPools()
	listsPool := func(n network) bool { return slices.Contains(n.Spec.AllowedPools(), own[0]) }
	// Until an agent has reported the NIC of the default route, it can be that of any other pool.
	isAnyNIC := p.port.NIC == v2alpha1.DefaultParent && !slices.ContainsFunc(networks, listsPool)
	mayShareSegment := func(n network) bool {
		return n.Spec.Vlan == p.Spec.Vlan &&
			(isAnyNIC || listsPool(n) || segments.Between(n.Spec.AllowedPools(), own) != "")
	}
	for _, n := range networks {
		allowsChosenMAC := n.Spec.AllowChosenMAC || p.Spec.AllowChosenMAC
		switch {
		case len(n.Spec.AllowedPools()) == 0:
			p.warnf("The network %s lists no pools, so its pods can use %s too. To prevent that, set its spec.pools.",
				n.Name, p.label())
		case allowsChosenMAC && mayShareSegment(n) && !n.Spec.HasNamespacesOf(&p.Spec):
			p.warnf("The network %s has other namespaces and can be on the same L2 segment, where a pod that chooses "+
				"its MAC address can take their frames. To prevent that, set --allow-mac=false on both networks.", n.Name)
		}
	}
}

// segmentsOf returns which pools share a NIC once the nodes have the added networks.
func segmentsOf(configs map[string]*nodeConfig, added ...*plan) *l2segment.Table {
	pfs := map[string]map[string][]string{}
	for node, config := range configs {
		pfs[node] = wishes.PFs(config)
	}
	for _, p := range added {
		for _, node := range p.nodes {
			nic := p.port.NIC
			if pfs[node] == nil {
				pfs[node] = map[string][]string{}
			} else if nic == v2alpha1.DefaultParent && configs[node] != nil {
				nic = defaultNIC(configs[node])
			}
			pfs[node][p.wish.Pool] = sorted(append(slices.Clone(pfs[node][p.wish.Pool]), nic))
		}
	}
	segments := l2segment.NewTable()
	for _, node := range slices.Sorted(maps.Keys(pfs)) {
		segments.Set(node, pfs[node])
	}
	return segments
}

// conflictOf returns why a network would conflict with another, or "".
func conflictOf(n *network, networks []network, segment v2alpha1.SharedSegment) string {
	// Conflict considers only older networks, and the client's clock may be behind.
	newest := *n
	others := slices.Clone(networks)
	for i := range others {
		others[i].CreationTimestamp = metav1.Time{}
	}
	newest.CreationTimestamp = metav1.Now()
	return newest.Conflict(others, segment)
}
