// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

// Limits of a [RoutingStatus].
const (
	MaxNodeSubnets = 16
	MaxPodSubnets  = 32
)

// RoutingStatus lists the subnets of a node and of its pods.
type RoutingStatus struct {
	// hasClusterCIDRs is true if the agent has the Helm value clusterCIDRs.
	//
	// +optional
	HasClusterCIDRs bool `json:"hasClusterCIDRs,omitempty"`

	// nodeSubnets are the first 16 subnets in which the node has an address. Those of the Node's addresses come first.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:MaxLength=43
	NodeSubnets []string `json:"nodeSubnets,omitempty"`

	// podSubnets are the first 32 subnets that the node's pods reach through their devices, outside a VRF.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=32
	PodSubnets []PodSubnet `json:"podSubnets,omitempty"`
}

// PodSubnet is the subnet of a pod's address.
type PodSubnet struct {
	// cidr is the subnet.
	//
	// +kubebuilder:validation:MaxLength=43
	CIDR string `json:"cidr"`

	// network is the network that the device has joined, if any.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=253
	Network string `json:"network,omitempty"`
}
