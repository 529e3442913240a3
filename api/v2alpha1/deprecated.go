// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package v2alpha1

// Wires is the former name of [SharedSegment].
//
// Deprecated: Use [SharedSegment].
//
// +kubebuilder:object:generate=false
type Wires = SharedSegment

// HasRival is the former name of [CiliumNetworkDriverNetwork.HasOverlap].
//
// Deprecated: Use [CiliumNetworkDriverNetwork.HasOverlap].
func (n *CiliumNetworkDriverNetwork) HasRival(all []CiliumNetworkDriverNetwork, segment SharedSegment) bool {
	return n.HasOverlap(all, segment)
}
