// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

const (
	// ConditionConflicting is True on a cluster config that selects a node that an older cluster config also selects. A
	// conflicting config configures no node. Its existing node configs remain unchanged, as long as it still selects
	// their nodes and no other cluster config manages them.
	ConditionConflicting = "cilium.io/ConflictingClusterConfiguration"

	// ReasonConfigurationConflict is the reason of a True
	// ConditionConflicting.
	ReasonConfigurationConflict = "configurationConflict"

	// LabelManagedBy, with the value ManagedByOperator, marks the node configs that the operator created. The operator
	// deletes no other node configs.
	LabelManagedBy = "networkdriver.cilium.io/managed-by"

	// ManagedByOperator is the value of LabelManagedBy.
	ManagedByOperator = "cilium-operator"

	// AnnotationClusterConfig names the cluster config from which a node config was created. An owner reference would
	// not work: the garbage collector would delete the node config before another cluster config could take it over.
	AnnotationClusterConfig = "networkdriver.cilium.io/cluster-config"
)

// +kubebuilder:object:root=true
// +kubebuilder:resource:categories={cilium},scope=Cluster,path=ciliumnetworkdriverclusterconfigs,singular=ciliumnetworkdriverclusterconfig,shortName=ndcc
// +kubebuilder:subresource:status
// +kubebuilder:storageversion
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`,description="Whether all its nodes are configured"
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`,description="Reason of the Ready condition"
// +kubebuilder:printcolumn:name="Conflict",type=string,JSONPath=`.status.conditions[?(@.type=="cilium.io/ConflictingClusterConfiguration")].status`,description="Whether an older cluster config selects one of its nodes"
// +kubebuilder:printcolumn:name="Matched",type=integer,JSONPath=`.status.matchedNodes`,description="Nodes that the selector matches"
// +kubebuilder:printcolumn:name="Configured",type=integer,JSONPath=`.status.configuredNodes`,description="Nodes that this config configures"
// +kubebuilder:printcolumn:name="Message",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].message`,priority=1
// +kubebuilder:printcolumn:name="Serving",type=integer,JSONPath=`.status.servingNodes`,description="Nodes on which it works"
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`

// CiliumNetworkDriverClusterConfig configures the network driver on all nodes that its selector matches. The operator
// creates a CiliumNetworkDriverNodeConfig for each of them.
//
// Only one cluster config manages a node. If several match, the oldest wins, and the name breaks a tie. The others are
// in conflict and configure no node. Their existing node configs remain unchanged unless another cluster config manages
// the node.
type CiliumNetworkDriverClusterConfig struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec selects the nodes and holds their configuration.
	//
	// +required
	Spec CiliumNetworkDriverClusterConfigSpec `json:"spec"`

	// status is written by the operator. Its default tells GitOps tools to wait for that.
	//
	// +optional
	// +kubebuilder:default={"observedGeneration":-1}
	Status CiliumNetworkDriverClusterConfigStatus `json:"status,omitzero"`
}

// +kubebuilder:object:root=true

// CiliumNetworkDriverClusterConfigList is a list of cluster configs.
type CiliumNetworkDriverClusterConfigList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`

	Items []CiliumNetworkDriverClusterConfig `json:"items"`
}

// CiliumNetworkDriverClusterConfigSpec selects nodes and holds their configuration.
type CiliumNetworkDriverClusterConfigSpec struct {
	// nodeSelector selects nodes by the labels of their CiliumNode objects. If unset or empty, it matches every node.
	//
	// +optional
	NodeSelector *LabelSelector `json:"nodeSelector,omitempty"`

	// spec is copied into each node config, with the changes of the node's groups.
	//
	// +required
	Spec CiliumNetworkDriverNodeConfigSpec `json:"spec"`

	// nodeGroups add to spec on some of the selected nodes. All groups that match a node apply, in this order.
	//
	// +optional
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=32
	NodeGroups []NodeGroup `json:"nodeGroups,omitempty"`
}

// NodeGroup adds to the configuration of some nodes of a cluster config. The operator validates the selector and the
// patch, and reports a mistake in the cluster config's condition Ready.
type NodeGroup struct {
	// name identifies the group.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Name string `json:"name"`

	// nodeSelector selects nodes by the labels of their CiliumNode objects.
	//
	// +required
	NodeSelector metav1.LabelSelector `json:"nodeSelector"`

	// patch has the fields that these nodes add to spec. The entries of pools, parents and ifaces are merged by their
	// names. A patch cannot change a value that spec sets, and a pool of spec can only gain attributes.
	//
	// +required
	Patch runtime.RawExtension `json:"patch"`
}

// CiliumNetworkDriverClusterConfigStatus reports how the operator applied the cluster config.
type CiliumNetworkDriverClusterConfigStatus struct {
	// observedGeneration is the generation that this status describes.
	//
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`

	// conditions are Ready, Serving and cilium.io/ConflictingClusterConfiguration. Where they apply, there are also
	// Reconciling and Stalled.
	//
	// +optional
	// +listType=map
	// +listMapKey=type
	// +kubebuilder:validation:MaxItems=16
	Conditions []metav1.Condition `json:"conditions,omitempty"`

	// matchedNodes is the number of nodes that the selector matches.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	MatchedNodes int32 `json:"matchedNodes"`

	// configuredNodes is the number of nodes whose node config is up to date. It is 0 during a conflict.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	ConfiguredNodes int32 `json:"configuredNodes"`

	// servingNodes is the number of nodes whose agent has applied all of the config and publishes devices.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	ServingNodes *int32 `json:"servingNodes,omitempty"`

	// frozenNodes is the number of its node configs that are no longer updated, because this config is conflicting or
	// invalid or the CiliumNode is missing.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	FrozenNodes int32 `json:"frozenNodes"`

	// lastValidSelector is the last valid node selector, in kubectl syntax; empty means all nodes. While the config is
	// invalid, matching nodes keep their node configs.
	//
	// +optional
	LastValidSelector *string `json:"lastValidSelector,omitempty"`
}
