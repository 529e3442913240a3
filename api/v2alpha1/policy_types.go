// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// Modes of policy enforcement.
const (
	// PolicyBestEffort admits pods that can bypass the rules, and reports them. Packet sockets are not filtered.
	PolicyBestEffort = "BestEffort"
	// PolicyStrict refuses pods that can bypass the rules.
	PolicyStrict = "Strict"
)

// MaxPolicyAttachments limits [PolicyEnforcement.Attachments], which must fit into the status of a claim.
const MaxPolicyAttachments = 64

// PolicyEnforcement says how a network enforces MultiNetworkPolicies.
type PolicyEnforcement struct {
	// mode decides about pods that can bypass the rules with VFIO, RDMA, NET_ADMIN, NET_RAW or a privileged container.
	// By default, NET_RAW cannot send past the rules, and the claim's status reports the other bypasses. BestEffort
	// reports NET_RAW too, instead of filtering it. Strict refuses all such pods.
	//
	// +optional
	// +kubebuilder:validation:Enum=BestEffort;Strict
	Mode string `json:"mode,omitempty"`

	// attachments lists the NetworkAttachmentDefinitions that the network replaces, as namespace/name. A policy for
	// one of them applies to the network.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:Pattern=`^[-a-z0-9]{1,63}/[-.a-z0-9]{1,253}$`
	Attachments []string `json:"attachments,omitempty"`
}

// +kubebuilder:object:root=true
// +kubebuilder:resource:scope=Cluster,path=ciliumnetworkdriverpeersets,singular=ciliumnetworkdriverpeerset,shortName=ndpeers
// +kubebuilder:storageversion
// +kubebuilder:selectablefield:JSONPath=`.spec.namespace`
// +kubebuilder:printcolumn:name="Network",type=string,JSONPath=`.spec.network`,description="Network of the addresses"
// +kubebuilder:printcolumn:name="Namespace",type=string,JSONPath=`.spec.namespace`,description="Namespace of the policies"
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`

// CiliumNetworkDriverPeerSet holds a part of the addresses that the MultiNetworkPolicies of one namespace select. The
// operator writes it for the agents. Do not edit it.
type CiliumNetworkDriverPeerSet struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec lists the addresses.
	//
	// +required
	Spec CiliumNetworkDriverPeerSetSpec `json:"spec"`
}

// +kubebuilder:object:root=true

// CiliumNetworkDriverPeerSetList is a list of peer sets.
type CiliumNetworkDriverPeerSetList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`

	Items []CiliumNetworkDriverPeerSet `json:"items"`
}

// CiliumNetworkDriverPeerSetSpec lists addresses of one network.
type CiliumNetworkDriverPeerSetSpec struct {
	// network is the name of the network.
	//
	// +required
	Network string `json:"network"`

	// namespace is the namespace of the policies. A set without one is an owner set: it records the pod of each
	// address that another set lists.
	//
	// +optional
	Namespace string `json:"namespace,omitempty"`

	// refused is the reason why the namespace's policies allow nothing, if they select too many addresses.
	//
	// +optional
	Refused string `json:"refused,omitempty"`

	// peers are sorted by address.
	//
	// +optional
	// +listType=atomic
	Peers []PolicyPeer `json:"peers,omitempty"`
}

// PolicyPeer is one address of a pod.
type PolicyPeer struct {
	// address is the IP address.
	//
	// +required
	Address string `json:"address"`

	// pod is the pod's UID. Only owner sets have it.
	//
	// +optional
	Pod string `json:"pod,omitempty"`

	// selectors are the hashes of the selectors that match the pod.
	//
	// +optional
	// +listType=atomic
	Selectors []string `json:"selectors,omitempty"`

	// ports has the numbers of the pod's ports that egress rules name, by protocol/name.
	//
	// +optional
	Ports map[string]int32 `json:"ports,omitempty"`
}
