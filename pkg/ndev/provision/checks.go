// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
)

// This file keeps a new or changed network from harming other networks and hosts.

// checkPools checks the target's spec, also with each other node group that a selected node can be in.
func (p *plan) checkPools(s *state, t *target) error {
	if err := p.checkCapture(s, t, t.seen); err != nil {
		return err
	}
	if t.predatesGroups() {
		p.warnf("%s gives the network to all its nodes, also to later ones without the labels %s. To limit it, delete "+
			"the network and create it again.", t, p.selector)
	}
	own := t.addition.groupIn(t.config)
	for _, g := range t.groups {
		if g == own || areDisjoint(g.selector, p.selector) {
			continue
		}
		spec, err := t.specWith(own, g)
		if err != nil {
			return err
		}
		if _, err := t.addition.missing(spec); err != nil {
			return fmt.Errorf("a selected node can be in the node group %s (%s) of %s: %w", g.Name, g.selector, t, err)
		}
		if err := p.checkStaysOnHost(t, spec); err != nil {
			return err
		}
		if err := p.checkCapture(s, t, spec); err != nil {
			return err
		}
		for _, pool := range spec.Pools {
			isUsed, hasPort := pool.PoolName == t.addition.pool, p.port().In(pool.Filter) >= poolfilter.Includes
			if findPool(t.seen, pool.PoolName) == nil && isUsed != hasPort {
				return fmt.Errorf("the pool %s in the node group %s (%s) of %s would clash with the new pool %s; "+
					"change --pool or --selector", pool.PoolName, g.Name, g.selector, t, t.addition.pool)
			}
		}
	}
	return nil
}

// checkCapture refuses new devices that would enter a pool which others use, unless the pool's filter names the NIC or
// the user has named the pool.
func (p *plan) checkCapture(s *state, t *target, spec *configSpec) error {
	parts, _ := t.addition.missing(spec) // The dry run reports the error.
	addsDevices := slices.ContainsFunc(parts, func(added part) bool {
		return added == partManager || added == partVFCount || added == partNIC && p.port().IsParent()
	})
	for _, pool := range spec.Pools {
		users := s.otherUsersOf(pool, p.Name)
		coverage := p.port().In(pool.Filter)
		if !addsDevices || users == "" || coverage <= poolfilter.NamesOthers ||
			coverage == poolfilter.Equals && pool.Claims == v2alpha1.ClaimsNetworkOnly {
			continue
		}
		if coverage == poolfilter.MayInclude {
			p.warnf("If the pool %s of %s matches the hardware of %s, it offers the new devices to %s. New VFs stay "+
				"even if the command undoes its changes.", pool.PoolName, t, p.NIC, users)
			continue
		}
		risk := fmt.Sprintf("pool %s of %s offers %s to %s", pool.PoolName, t, p.port().label(), users)
		if len(*p.port().Names(pool.Filter)) == 0 && p.Pool != pool.PoolName {
			list := map[string]string{devicekind.SRIOV: "pfNames", devicekind.Netdev: "ifNames"}[p.Manager]
			return fmt.Errorf("with this network, the %s; first narrow that pool's filter with deviceManagers and %s, "+
				"or accept that with --pool %s", risk, cmp.Or(list, "parentIfNames"), pool.PoolName)
		}
		p.warnf("The %s.", risk)
	}
	return nil
}

func (p *plan) warnf(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

// otherUsersOf describes who can get any device of a pool without joining the network, or returns "".
func (s *state) otherUsersOf(pool poolConfig, network string) string {
	if pool.Claims != v2alpha1.ClaimsNetworkOnly {
		return "the claims of every namespace"
	}
	for _, n := range s.networks {
		if pools := n.Spec.AllowedPools(); n.Name != network && (len(pools) == 0 || slices.Contains(pools, pool.PoolName)) {
			return "the pods of the network " + n.Name
		}
	}
	if s.openClass != "" {
		return "classes that need no network, such as " + s.openClass
	}
	return ""
}

// needsNoNetwork reports whether a class gets devices of a NetworkOnly pool without a network.
func needsNoNetwork(class *resourceapi.DeviceClass) bool {
	return slices.ContainsFunc(class.Spec.Config, func(config resourceapi.DeviceClassConfiguration) bool {
		var p struct {
			VLAN          *int
			KeepAddresses bool
		}
		return config.Opaque != nil && json.Unmarshal(config.Opaque.Parameters.Raw, &p) == nil &&
			(p.VLAN != nil || p.KeepAddresses)
	})
}

// warnOfNeighbors warns of the networks whose pods can get at the new one.
func (p *plan) warnOfNeighbors(s *state) {
	segments := s.segmentsWith(p.targets)
	// No agent has reported the NIC of a new pool for the default route, so it can be that of any other pool.
	isAnyNIC := p.NIC == v2alpha1.DefaultParent && slices.ContainsFunc(p.targets, func(t *target) bool {
		return findPool(t.seen, t.addition.pool) == nil
	})
	for _, n := range s.networks {
		pools := n.Spec.AllowedPools()
		sharesSegment := n.Spec.Vlan == p.VLAN && (isAnyNIC || segments.Between(pools, p.pools) != "" ||
			slices.ContainsFunc(pools, func(pool string) bool { return slices.Contains(p.pools, pool) }))
		switch {
		case len(pools) == 0:
			p.warnf("The network %s lists no pools, so its pods can use %s too. To prevent that, set its spec.pools.",
				n.Name, p.port().label())
		case sharesSegment && (n.Spec.AllowChosenMAC || p.spec.AllowChosenMAC) &&
			!equality.Semantic.DeepEqual(n.Spec.NamespaceSelector, p.spec.NamespaceSelector):
			p.warnf("The network %s has other namespaces and can be on the same L2 segment, where a pod that chooses "+
				"its MAC address can take their frames. To prevent that, set --allow-mac=false on both networks.", n.Name)
		}
	}
}

// predatesGroups reports whether release 0.5.0 has added a network with a selector to all nodes of the target.
func (t *target) predatesGroups() bool {
	pool := findPool(&t.spec, t.addition.pool)
	return t.addition.inGroup && pool != nil && pool.Attributes[attributeOf(t.addition.Name)] != ""
}

// protectHosts warns if other hosts are likely to have some of the pods' addresses. If those are in a range, which pods
// would take without a probe, it sets the mode Prevent.
func (s *state) protectHosts(spec *networkSpec, flags fixedFlags) (warnings []string) {
	// A subnet can be a part of the LAN without containing a node.
	isOnLAN := spec.Vlan == 0 && cmp.Or(flags["macvlan"], flags["ipvlan"], flags["bridge"]) != ""
	managed, nodes := spec.ManagedAddresses(), slices.SortedFunc(maps.Keys(s.addresses), netip.Addr.Compare)
	for _, subnet := range spec.Subnets {
		cidr := subnet.Prefix()
		i := slices.IndexFunc(nodes, func(a netip.Addr) bool {
			return cidr.Contains(a) && (len(subnet.Ranges) == 0 || managed.Contains(a))
		})
		var risk string
		switch {
		case i >= 0:
			risk = fmt.Sprintf("The pods' addresses in %s include %s of %s.", cidr, nodes[i], s.addresses[nodes[i]])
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

// segmentsWith returns which pools share a NIC once the targets have their pools.
func (s *state) segmentsWith(targets []*target) *l2segment.Table {
	added := map[string]addition{}
	for _, t := range targets {
		for _, node := range t.nodes {
			added[node] = t.addition
		}
	}
	segments := l2segment.NewTable()
	for _, node := range sorted(slices.AppendSeq(slices.Collect(maps.Keys(added)), maps.Keys(s.reported))) {
		pfs := map[string][]string{}
		if a, found := added[node]; found {
			pfs[a.pool] = []string{a.NIC}
		}
		for _, pool := range cmp.Or(s.reported[node], &nodeConfig{}).Status.Pools {
			pfs[pool.Name] = append(pfs[pool.Name], pool.PFs...)
		}
		segments.Set(node, pfs)
	}
	return segments
}

// conflictOf returns why a network would conflict with another once the targets have their pools, or "".
func (s *state) conflictOf(network *v2alpha1.CiliumNetworkDriverNetwork, targets []*target) string {
	// Conflict considers only older networks, and the client's clock may be behind.
	newest, others := *network, slices.Clone(s.networks)
	for i := range others {
		others[i].CreationTimestamp = metav1.Time{}
	}
	newest.CreationTimestamp = metav1.Now()
	return newest.Conflict(others, s.segmentsWith(targets).Between)
}
