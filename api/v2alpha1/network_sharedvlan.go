// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"cmp"
	"slices"
)

// ConditionNetworkSharedVLAN is True on a network that has a tagged VLAN of one NIC in common with a network of other
// namespaces. The pods of both reach each other. The condition is otherwise absent.
const ConditionNetworkSharedVLAN = "SharedVLAN"

// SharedVLAN returns a tagged VLAN that the network shares with one that selects other namespaces, or 0.
func (s *CiliumNetworkDriverNetworkSpec) SharedVLAN(other *CiliumNetworkDriverNetworkSpec, segment SharedSegment) int32 {
	if cmp.Or(s.VlanProtocol, VlanProtocol8021Q) != cmp.Or(other.VlanProtocol, VlanProtocol8021Q) ||
		(s.Vlan != other.Vlan && len(s.Rails)+len(other.Rails) == 0) ||
		s.HasNamespacesOf(other) {
		return 0
	}
	others := other.Segments()
	for _, own := range s.Segments() {
		reaches := func(theirs *CiliumNetworkDriverNetworkSpec) bool {
			return own.Reaches(theirs.Vlan, theirs.Pools, segment) != ""
		}
		if own.Vlan != 0 && slices.ContainsFunc(others, reaches) {
			return own.Vlan
		}
	}
	return 0
}

// HasNamespacesOf reports whether two networks have the same namespaceSelector, however each is written.
func (s *CiliumNetworkDriverNetworkSpec) HasNamespacesOf(other *CiliumNetworkDriverNetworkSpec) bool {
	own := s.NamespaceSelector
	theirs := other.NamespaceSelector
	// A missing selector admits no namespace, and an empty one admits all.
	return (own == nil) == (theirs == nil) && slices.Equal(own.terms(), theirs.terms())
}
