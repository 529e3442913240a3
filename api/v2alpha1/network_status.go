// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ConditionNetworkConflicting is True on a network that has addresses of an older network on the same L2 segment, that
// is, in the same VLAN and with a pool or a PF in common. Its condition Ready says whether claims can join.
const ConditionNetworkConflicting = "Conflicting"

// ConditionNetworkUntagged is True on a network without a VLAN. Its VFs send frames unchanged, so a pod can tag its own
// frames and reach every VLAN that the PF's port carries.
const ConditionNetworkUntagged = "Untagged"

// ConditionLoadBalancerConflict is True on a network while LoadBalancer Services have the address of one of its pods,
// or all free ones of a subnet. It is Unknown while pods may get such an address unnoticed, and otherwise absent.
const ConditionLoadBalancerConflict = "LoadBalancerConflict"

// ConditionClusterOverlap is True on a network whose subnet overlaps a range of the cluster's pods or Services. It is
// Unknown if the network's pods follow learned routes and the pod range is unknown, and otherwise absent.
const ConditionClusterOverlap = "ClusterOverlap"

// ReasonSubnetOverlaps is the reason of a true ClusterOverlap. If the network has never served, Ready is false with it.
const ReasonSubnetOverlaps = "SubnetOverlaps"

// ConditionNetworkClassReady is True on a network with deviceClass if its class and all its claim templates exist.
const ConditionNetworkClassReady = "ClassReady"

// Condition types of networks and cluster configs. Reconciling and Stalled are those of the kstatus library, which
// GitOps tools use. They are present only while they are True.
const (
	// ConditionServing is True if the object works on at least one node. Its message has the first node's problem.
	ConditionServing = "Serving"
	// ConditionReconciling means that no node serves the object yet, but one may without a change to it.
	ConditionReconciling = "Reconciling"
	// ConditionStalled means that the spec is invalid, or that the object keeps failing on every node that reports.
	ConditionStalled = "Stalled"
)

// CiliumNetworkDriverNetworkStatus reports the conditions and the address usage of a network.
type CiliumNetworkDriverNetworkStatus struct {
	// observedGeneration is the generation that this status describes.
	//
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`

	// disjointGeneration equals the generation while no other network affects this one. Agents then read no others.
	//
	// +optional
	DisjointGeneration int64 `json:"disjointGeneration,omitempty"`

	// conditions are Ready, Serving, Conflicting and Untagged. Where they apply, there are also ClassReady,
	// PrefixesAssigned, LoadBalancerConflict, ClusterOverlap, Reconciling and Stalled.
	//
	// +optional
	// +listType=map
	// +listMapKey=type
	// +kubebuilder:validation:MaxItems=16
	Conditions []metav1.Condition `json:"conditions,omitempty"`

	// servingNodes is the number of nodes that have healthy devices which suit the network, whether free or in use.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	ServingNodes *int32 `json:"servingNodes,omitempty"`

	// hasServed is true once a node has served the network. An overlap with the cluster's ranges then stops no pod.
	//
	// +optional
	HasServed bool `json:"hasServed,omitempty"`

	// usedAddresses is the number of addresses in use.
	//
	// +optional
	UsedAddresses int64 `json:"usedAddresses,omitempty"`

	// reservedAddresses is the number of released addresses that addressReuse reserves for pods.
	//
	// +optional
	ReservedAddresses int64 `json:"reservedAddresses,omitempty"`

	// free summarizes the free addresses for display, such as "250 IPv4, 2^64 IPv6".
	//
	// +optional
	// +kubebuilder:validation:MaxLength=64
	Free string `json:"free,omitempty"`

	// freeAddresses is the number of free addresses, capped at 2^63-1.
	//
	// +optional
	FreeAddresses int64 `json:"freeAddresses,omitempty"`

	// claims is the number of claims that have an address.
	//
	// +optional
	Claims int32 `json:"claims,omitempty"`

	// subnets counts the addresses of each subnet.
	//
	// +optional
	// +listType=map
	// +listMapKey=cidr
	// +kubebuilder:validation:MaxItems=256
	Subnets []NetworkSubnetStatus `json:"subnets,omitempty"`

	// loadBalancerAddresses belong to LoadBalancer Services. Automatic allocation skips them.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=1024
	// +kubebuilder:validation:items:MaxLength=45
	LoadBalancerAddresses []string `json:"loadBalancerAddresses,omitempty"`
}

// NetworkSubnetStatus counts the addresses of a subnet.
type NetworkSubnetStatus struct {
	// cidr is the subnet.
	//
	// +required
	// +kubebuilder:validation:MaxLength=43
	CIDR string `json:"cidr"`

	// used is the number of addresses in use.
	//
	// +required
	Used int64 `json:"used"`

	// reserved is the number of addresses reserved for pods.
	//
	// +optional
	Reserved int64 `json:"reserved,omitempty"`

	// free is the number of free addresses outside staticRanges, capped at 2^63-1.
	//
	// +required
	Free int64 `json:"free"`
}

// ShowsService reports whether the network serves or has served. Addresses count too, because a network loses its
// status when it is restored from a backup or recreated under its pods.
func (s *CiliumNetworkDriverNetworkStatus) ShowsService() bool {
	return s.HasServed || meta.IsStatusConditionTrue(s.Conditions, ConditionServing) ||
		s.UsedAddresses+s.ReservedAddresses > 0
}
