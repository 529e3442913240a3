// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

// NetworkRail is the part of a network that the devices of one pool are connected to.
type NetworkRail struct {
	// pool is the pool that holds the rail's devices on every node.
	//
	// +required
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`
	Pool string `json:"pool"`

	// vlan replaces the network's VLAN on this rail.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=4094
	Vlan *int32 `json:"vlan,omitempty"`

	// podIfName names the interface in the pod, unless the claim does. It defaults to the pool's name, and has at most
	// 12 characters. A claim's further devices on the rail get the suffixes -1, -2 and so on.
	//
	// +optional
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9][A-Za-z0-9_.-]{0,11}$`
	PodIfName string `json:"podIfName,omitempty"`
}

// PrefixSource specifies where the prefix of a node comes from.
//
// +kubebuilder:validation:Enum=Carved;Listed;Parent
type PrefixSource string

// Sources of a node's prefix.
const (
	// PrefixCarved makes the operator choose a free prefix for each node that has no listed one. It is the default.
	PrefixCarved PrefixSource = "Carved"
	// PrefixListed uses only the prefixes that the administrator lists.
	PrefixListed PrefixSource = "Listed"
	// PrefixParent uses the prefix of the address that the device's PF or parent has on the host.
	PrefixParent PrefixSource = "Parent"
)

// SubnetPerNode divides a subnet into one prefix for each node.
//
// +kubebuilder:validation:XValidation:rule="has(self.prefixLength) == (!has(self.source) || self.source == 'Carved')",message="is required with the source Carved, and not allowed with another",fieldPath=".prefixLength"
type SubnetPerNode struct {
	// source is Carved (the default) if the operator chooses the prefixes that you do not list, Listed if you list them
	// all in CiliumNetworkDriverPrefixSets, or Parent for the prefix of the address of the device's PF or parent.
	//
	// +optional
	Source PrefixSource `json:"source,omitempty"`

	// prefixLength is the length of a carved prefix, at most 31 for IPv4. A change applies only to new prefixes.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=127
	PrefixLength int32 `json:"prefixLength,omitempty"`

	// gatewayOffset is the gateway's position in each prefix; 0 is the first address. Pods reach the other nodes'
	// prefixes through the gateway. If unset, there is no gateway.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	GatewayOffset *int32 `json:"gatewayOffset,omitempty"`

	// excludeOffsets lists positions in each prefix that are never allocated, such as those of redundant routers.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=16
	ExcludeOffsets []OffsetRange `json:"excludeOffsets,omitempty"`
}

// OffsetRange is an inclusive range of positions in a prefix.
//
// +kubebuilder:validation:XValidation:rule="self.from <= self.to",message="from must not be greater than to"
type OffsetRange struct {
	// from is the first position.
	//
	// +required
	// +kubebuilder:validation:Minimum=0
	From int32 `json:"from"`

	// to is the last position.
	//
	// +required
	To int32 `json:"to"`
}
