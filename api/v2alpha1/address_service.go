// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// ServiceAddressStatus is where the operator and the agents agree on the pod that has a Service's addresses.
type ServiceAddressStatus struct {
	// addresses are the Service's addresses, which move together. The first is this object's.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=2
	// +kubebuilder:validation:items:MaxLength=39
	Addresses []string `json:"addresses,omitempty"`

	// gateway is that of the first address's subnet. A pod that reaches it counts as connected.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=45
	Gateway string `json:"gateway,omitempty"`

	// selector is the Service's label selector. Network policies count the addresses for each pod that it matches.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=8192
	Selector string `json:"selector,omitempty"`

	// holder is the pod that has the addresses.
	//
	// +optional
	Holder ServiceAddressPod `json:"holder,omitzero"`

	// standby is the only pod that may take the addresses next.
	//
	// +optional
	Standby ServiceAddressPod `json:"standby,omitzero"`

	// standbySince is when the standby was first asked to take the addresses.
	//
	// +optional
	StandbySince metav1.Time `json:"standbySince,omitzero"`

	// term grows whenever a pod takes the addresses. It is at least that time, in milliseconds since 1970, so that it
	// also grows across a restore of etcd.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=9007199254740991
	Term int64 `json:"term,omitempty"`

	// leaveReason is why the holder should lose the addresses, or has lost them. It is empty while the holder is ready.
	//
	// +optional
	LeaveReason MoveCause `json:"leaveReason,omitempty"`

	// unreadySince is the time since which the addresses have no ready holder.
	//
	// +optional
	UnreadySince metav1.Time `json:"unreadySince,omitzero"`

	// handshake is the last message between the agents of the standby and the holder.
	//
	// +optional
	Handshake Handshake `json:"handshake,omitempty"`

	// obstacle is why a pod could not take the addresses, such as another host that has one.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=512
	Obstacle string `json:"obstacle,omitempty"`

	// formerNodes have lost the addresses while they were silent, and may still answer for them. Each node's agent
	// removes its own entry.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:MaxLength=253
	FormerNodes []string `json:"formerNodes,omitempty"`

	// unreportedMove is the cause of the last move, until the operator has recorded its event.
	//
	// +optional
	UnreportedMove MoveCause `json:"unreportedMove,omitempty"`
}

// MaxFormerNodes is the limit of [ServiceAddressStatus.FormerNodes].
const MaxFormerNodes = 16

// ServiceAddressPod identifies one interface of a Service's pod.
type ServiceAddressPod struct {
	AddressOwner `json:",inline"`

	// node is the pod's node.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	Node string `json:"node"`

	// address is the interface's own address in the subnet of the Service's first address.
	//
	// +required
	// +kubebuilder:validation:MaxLength=39
	Address string `json:"address"`

	// mac is the interface's MAC address.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=128
	MAC string `json:"mac,omitempty"`
}

// Exists is false for the zero value.
func (p ServiceAddressPod) Exists() bool { return p.UID != "" }

// Is reports whether both values name the same interface, whose MAC address may have changed.
func (p ServiceAddressPod) Is(other ServiceAddressPod) bool {
	return p.Exists() && p.UID == other.UID && p.Address == other.Address
}

// MoveCause is why a Service's addresses go to another pod.
//
// +kubebuilder:validation:Enum=FirstUse;PodUnready;PodTerminating;PodGone;LinkLost;PodDeselected;Withdrawn;HolderSilent;Restored
type MoveCause string

// The causes of moves.
const (
	// MoveFirstUse means that no pod has had the addresses.
	MoveFirstUse MoveCause = "FirstUse"
	// MovePodUnready means that the holder is not ready.
	MovePodUnready MoveCause = "PodUnready"
	// MovePodTerminating means that the holder is being deleted.
	MovePodTerminating MoveCause = "PodTerminating"
	// MovePodGone means that the holder, its interface or its node no longer exists.
	MovePodGone MoveCause = "PodGone"
	// MoveLinkLost means that the holder's device cannot pass traffic.
	MoveLinkLost MoveCause = "LinkLost"
	// MovePodDeselected means that the Service no longer selects the holder.
	MovePodDeselected MoveCause = "PodDeselected"
	// MoveWithdrawn means that the Service is deleted, or asks for other addresses.
	MoveWithdrawn MoveCause = "Withdrawn"
	// MoveHolderSilent means that the standby has had no answer from the holder.
	MoveHolderSilent MoveCause = "HolderSilent"
	// MoveRestored means that the pod had the addresses already, and the API server had lost that.
	MoveRestored MoveCause = "Restored"
)

// Handshake is a message between the agents of a standby and a holder.
//
// +kubebuilder:validation:Enum=Accepted;Released;Requested;Refused;CutOff
type Handshake string

// The messages.
const (
	// HandshakeAccepted means that the standby is ready for a planned move.
	HandshakeAccepted Handshake = "Accepted"
	// HandshakeReleased means that the holder has just removed the addresses for that standby.
	HandshakeReleased Handshake = "Released"
	// HandshakeRequested means that the standby does not hear the holder, and is about to take the addresses.
	HandshakeRequested Handshake = "Requested"
	// HandshakeRefused means that the addresses are in use, although the standby does not hear the holder.
	HandshakeRefused Handshake = "Refused"
	// HandshakeCutOff means that the standby hears neither the holder nor its gateway.
	HandshakeCutOff Handshake = "CutOff"
)

// DescribeOwner names the Service or the pod that has the address.
func (s *CiliumNetworkDriverAddressSpec) DescribeOwner() string {
	if s.Service != "" {
		return "Service " + s.Namespace + "/" + s.Service
	}
	return "pod " + s.Namespace + "/" + s.Pod.Name
}
