// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

// MaxWishes limits the length of a node config's wishes.
const MaxWishes = 256

// AnnotationForNetworks has the value "true" on a node config that the operator has created only for its wishes.
const AnnotationForNetworks = "networkdriver.cilium.io/for-networks"

// Wish is what networks ask of a node with their field device. It names no network, so that any number can share it.
type Wish struct {
	// key is a hash of the other fields.
	//
	// +required
	// +kubebuilder:validation:MaxLength=63
	Key string `json:"key"`

	// attribute marks the NIC's devices for the networks' classes. It is a hash of the NIC and the node selector.
	//
	// +required
	// +kubebuilder:validation:MaxLength=32
	Attribute string `json:"attribute"`

	DeviceChoice `json:",inline"`

	// allowVFIO is as in a pool, but only for these networks.
	//
	// +optional
	AllowVFIO bool `json:"allowVFIO,omitempty"`
}

// WishStatus reports what has become of a wish.
type WishStatus struct {
	// key is that of the wish.
	//
	// +required
	// +kubebuilder:validation:MaxLength=63
	Key string `json:"key"`

	// skipped says why the agent has skipped the wish.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=1024
	Skipped string `json:"skipped,omitempty"`

	// pool is the pool that has the NIC's devices, or would have them.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=63
	Pool string `json:"pool,omitempty"`

	// ifName is the name under which the rest of the status has the NIC. It is set if the wish has another name first.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=127
	IfName string `json:"ifName,omitempty"`

	// hasDevices is true if the node has devices for the wish.
	//
	// +optional
	HasDevices bool `json:"hasDevices,omitempty"`

	// pfs are the host interfaces that carry the traffic of those devices.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=15
	PFs []string `json:"pfs,omitempty"`

	// nics describes the first 64 NICs of those devices, which decides whether they suit a network.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	NICs []NICStatus `json:"nics,omitempty"`

	// warning names a setting that has no effect, because the spec has another value.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=1024
	Warning string `json:"warning,omitempty"`
}
