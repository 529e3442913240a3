// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Names of the kind that holds a node's prefixes.
const (
	PrefixSetKind     = "CiliumNetworkDriverPrefixSet"
	PrefixSetResource = "ciliumnetworkdriverprefixsets"
)

// LabelGenerated marks a prefix set that the driver created. The operator deletes only such sets.
const LabelGenerated = "networkdriver.cilium.io/generated"

// ConditionPrefixesAssigned is False on a network with perNode subnets until its nodes have their prefixes. The other
// nodes are not affected.
const ConditionPrefixesAssigned = "PrefixesAssigned"

// +kubebuilder:object:root=true
// +kubebuilder:resource:categories={cilium},scope=Cluster,path=ciliumnetworkdriverprefixsets,singular=ciliumnetworkdriverprefixset,shortName=ndprefix
// +kubebuilder:subresource:status
// +kubebuilder:storageversion
// +kubebuilder:selectablefield:JSONPath=`.spec.network`
// +kubebuilder:selectablefield:JSONPath=`.spec.node`
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`,description="Whether the node has all its prefixes"
// +kubebuilder:printcolumn:name="Prefixes",type=string,JSONPath=`.status.assigned`,description="Prefixes that the node may use"
// +kubebuilder:printcolumn:name="Message",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].message`,description="Why the node lacks a prefix",priority=1
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:validation:XValidation:rule="self.metadata.name == self.spec.network + '.' + self.spec.node",message="the name must have the form <network>.<node>",fieldPath=".metadata"

// CiliumNetworkDriverPrefixSet holds one node's prefixes in the perNode subnets of one network. Its name is
// NETWORK.NODE. The administrator or the driver requests prefixes in the spec. The node uses a prefix once the operator
// has found that no other node has it.
type CiliumNetworkDriverPrefixSet struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec requests the prefixes.
	//
	// +required
	Spec CiliumNetworkDriverPrefixSetSpec `json:"spec"`

	// status is written by the operator.
	//
	// +optional
	Status CiliumNetworkDriverPrefixSetStatus `json:"status,omitzero"`
}

// +kubebuilder:object:root=true

// CiliumNetworkDriverPrefixSetList is a list of prefix sets.
type CiliumNetworkDriverPrefixSetList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`

	Items []CiliumNetworkDriverPrefixSet `json:"items"`
}

// CiliumNetworkDriverPrefixSetSpec requests prefixes for a node.
type CiliumNetworkDriverPrefixSetSpec struct {
	// network is the name of the network.
	//
	// +required
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:Pattern=`^[^.]+$`
	Network string `json:"network"`

	// node is the name of the node, which need not exist yet.
	//
	// +required
	// +kubebuilder:validation:MaxLength=253
	Node string `json:"node"`

	// prefixes are the node's prefixes. Each belongs to the rail of the subnet that contains it.
	//
	// +optional
	// +listType=map
	// +listMapKey=cidr
	// +kubebuilder:validation:MaxItems=256
	Prefixes []NodePrefix `json:"prefixes,omitempty"`
}

// NodePrefix is a node's part of a subnet.
type NodePrefix struct {
	// cidr is the prefix, for example 192.0.2.6/31.
	//
	// +required
	// +kubebuilder:validation:MaxLength=43
	// +kubebuilder:validation:XValidation:rule="isCIDR(self) && cidr(self) == cidr(self).masked()",message="must be a CIDR without host bits"
	CIDR string `json:"cidr"`

	// gateway replaces the gateway that follows from the subnet's gatewayOffset.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=39
	// +kubebuilder:validation:XValidation:rule="isIP(self)",message="must be an IP address"
	Gateway string `json:"gateway,omitempty"`

	// parent is the host interface from whose address the agent took the prefix.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=15
	Parent string `json:"parent,omitempty"`
}

// CiliumNetworkDriverPrefixSetStatus reports which of the requested prefixes the node has.
type CiliumNetworkDriverPrefixSetStatus struct {
	// assigned lists the prefixes that the node may use.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=256
	// +kubebuilder:validation:items:MaxLength=43
	Assigned []string `json:"assigned,omitempty"`

	// conditions holds Ready, which is False while the node lacks a prefix.
	//
	// +optional
	// +listType=map
	// +listMapKey=type
	// +kubebuilder:validation:MaxItems=16
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// NewPrefixSet returns an empty prefix set with the label [LabelGenerated].
func NewPrefixSet(network, node string) *CiliumNetworkDriverPrefixSet {
	return &CiliumNetworkDriverPrefixSet{
		TypeMeta:   metav1.TypeMeta{APIVersion: SchemeGroupVersion.String(), Kind: PrefixSetKind},
		ObjectMeta: metav1.ObjectMeta{Name: network + "." + node, Labels: map[string]string{LabelGenerated: "true"}},
		Spec:       CiliumNetworkDriverPrefixSetSpec{Network: network, Node: node},
	}
}
