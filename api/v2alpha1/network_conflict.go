// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// LiveNADLabel has the value "true" on the templates and networks that the operator has written for
// NetworkAttachmentDefinitions.
const LiveNADLabel = "networkdriver.cilium.io/live-nad"

// SharedSegment describes why two disjoint lists of pools are on the same L2 segment, for example because both have VFs
// of one physical function. It returns "" if no shared segment is known. Neither list is empty.
// +kubebuilder:object:generate=false
type SharedSegment func(pools, others []string) string

// Conflict describes an older network in all whose addresses overlap this network's on the same L2 segment, which
// prevents claims from joining this network. It returns "" if there is none. The result depends only on the arguments,
// so the agents and the operator agree. Until the operator has observed this network's current generation, newer
// networks count too: their devices may hold addresses that were allocated before this network changed.
func (n *CiliumNetworkDriverNetwork) Conflict(all []CiliumNetworkDriverNetwork, segment SharedSegment) string {
	for other, how := range n.overlapping(all, segment) {
		switch {
		case other.OlderThan(n):
			return fmt.Sprintf("the older network %s has addresses of %s", other.Name, how)
		case n.Status.ObservedGeneration != n.Generation:
			return fmt.Sprintf("network %s has addresses of %s, and the operator has not said yet whether pods use any of them", other.Name, how)
		}
	}
	return ""
}

// HasOverlap reports whether any other network in all, older or newer, overlaps this one on the same L2 segment.
func (n *CiliumNetworkDriverNetwork) HasOverlap(all []CiliumNetworkDriverNetwork, segment SharedSegment) bool {
	for range n.overlapping(all, segment) {
		return true
	}
	return false
}

// overlapping yields each network that overlaps this one on the same L2 segment, with a description of the overlap.
func (n *CiliumNetworkDriverNetwork) overlapping(all []CiliumNetworkDriverNetwork, segment SharedSegment) iter.Seq2[*CiliumNetworkDriverNetwork, string] {
	return func(yield func(*CiliumNetworkDriverNetwork, string) bool) {
		for i := range all {
			other := &all[i]
			if other.Name == n.Name {
				continue
			}
			for pair := range n.Spec.neighbors(&other.Spec, segment) {
				cidr := pair.own.overlap(pair.other, n.routerPods(), other.routerPods())
				if cidr != "" && !yield(other, cidr+" too, "+pair.how) {
					return
				}
			}
		}
	}
}

// neighborPair is a segment of each of two networks, and the reason why both are one L2 segment.
type neighborPair struct {
	own, other *CiliumNetworkDriverNetworkSpec
	how        string
}

// neighbors yields the segments of two networks that have overlapping subnets on one L2 segment.
func (s *CiliumNetworkDriverNetworkSpec) neighbors(
	other *CiliumNetworkDriverNetworkSpec, segment SharedSegment,
) iter.Seq[neighborPair] {
	return func(yield func(neighborPair) bool) {
		others := other.Segments()
		for _, own := range s.Segments() {
			for _, theirs := range others {
				if own.Vlan != theirs.Vlan || !own.sharesSubnet(theirs) {
					continue
				}
				how := own.Reaches(theirs.Vlan, theirs.Pools, segment)
				if how != "" && !yield(neighborPair{own, theirs, how}) {
					return
				}
			}
		}
	}
}

// IsDisjoint reports whether the networks in all make no difference to this valid network, whichever pools share an L2
// segment. A network with spare addresses is never disjoint, because a new network can take them without a conflict.
func (n *CiliumNetworkDriverNetwork) IsDisjoint(all []CiliumNetworkDriverNetwork) bool {
	assumed := func(_, _ []string) string { return "assumed" }
	return len(n.SpareAddresses(nil, assumed).Ranges()) == 0 && !n.HasOverlap(all, assumed)
}

// overlap returns the first subnet in which one network could allocate an address that the other allocates too or uses
// as a router. It returns "" if there is none. ownPods and theirPods may be routers of the other network.
func (s *CiliumNetworkDriverNetworkSpec) overlap(
	other *CiliumNetworkDriverNetworkSpec, ownPods, theirPods *netipx.IPSet,
) string {
	own := s.ManagedAddresses()
	theirs := other.ManagedAddresses()
	var common netipx.IPSetBuilder
	common.AddSet(ipspec.Without(own, ipspec.Without(own, theirs, ipspec.Without(other.Routers(), ownPods))))
	common.AddSet(ipspec.Without(theirs, ipspec.Without(theirs, s.Routers()), theirPods))
	prefixes := s.prefixes()
	if i := slices.IndexFunc(prefixes, build(&common).OverlapsPrefix); i >= 0 {
		return prefixes[i].String()
	}
	return ""
}

// routerPods returns the address of each subnet that allocates exactly one, as it would for a router's pod. A network
// whose settings come from a tenant's live NAD has none, because it could take the traffic of other tenants.
func (n *CiliumNetworkDriverNetwork) routerPods() *netipx.IPSet {
	if n.Labels[LiveNADLabel] == "true" {
		return nil
	}
	return n.Spec.collect(func(sets subnetSets) *netipx.IPSet {
		if CountAddresses(sets.managed) != 1 {
			return nil
		}
		return sets.managed
	})
}

func (s *CiliumNetworkDriverNetworkSpec) sharesSubnet(other *CiliumNetworkDriverNetworkSpec) bool {
	others := other.prefixes()
	for _, p := range s.prefixes() {
		if slices.ContainsFunc(others, p.Overlaps) {
			return true
		}
	}
	return false
}

// SpareAddresses returns the addresses outside the ranges of a valid network that a device may still have. If several
// networks on one L2 segment share a subnet, only the oldest has its spare addresses, so that no address can be
// allocated in two networks.
func (n *CiliumNetworkDriverNetwork) SpareAddresses(
	all []CiliumNetworkDriverNetwork, segment SharedSegment,
) *netipx.IPSet {
	var spare netipx.IPSetBuilder
	unmanaged := func(sets subnetSets) *netipx.IPSet { return ipspec.Without(sets.hosts, sets.managed) }
	spare.AddSet(n.Spec.collect(unmanaged))
	for i := range all {
		other := &all[i]
		if other.Name == n.Name {
			continue
		}
		for pair := range n.Spec.neighbors(&other.Spec, segment) {
			spare.RemoveSet(pair.other.ManagedAddresses())
			spare.RemoveSet(pair.other.Routers())
			if other.OlderThan(n) {
				for _, cidr := range pair.other.prefixes() {
					spare.RemovePrefix(cidr)
				}
			}
		}
	}
	return build(&spare)
}

// OlderThan reports whether the network was created before the other one. The name breaks a tie.
func (n *CiliumNetworkDriverNetwork) OlderThan(other *CiliumNetworkDriverNetwork) bool {
	return cmp.Or(n.CreationTimestamp.Compare(other.CreationTimestamp.Time), cmp.Compare(n.Name, other.Name)) < 0
}

// Reaches describes why this network's devices share an L2 segment with devices in the given VLAN and pools, or returns
// "" if they do not. An empty list of pools means all pools. With rails, call it on each of the network's segments.
func (s *CiliumNetworkDriverNetworkSpec) Reaches(vlan int32, pools []string, segment SharedSegment) string {
	if s.Vlan != vlan {
		return ""
	}
	isCommon := func(pool string) bool { return slices.Contains(pools, pool) }
	if len(s.Pools) == 0 || len(pools) == 0 || slices.ContainsFunc(s.Pools, isCommon) {
		return "in the same VLAN and on a common pool"
	}
	if how := segment(s.Pools, pools); how != "" {
		return "in the same VLAN and on one L2 segment: " + how
	}
	return ""
}
