// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netsettings

import "github.com/cilium/networkdriver/api/v2alpha1"

// InterfaceSettings are the sysctls of a pod's interface that have their own field in the API. A nil field keeps
// the pod's default, except that a nil AcceptRA means 0.
type InterfaceSettings struct {
	ARPIgnore   *int  `json:"arpIgnore,omitempty"`
	ARPAnnounce *int  `json:"arpAnnounce,omitempty"`
	RPFilter    *int  `json:"rpFilter,omitempty"`
	Forwarding  *bool `json:"forwarding,omitempty"`
	AcceptRA    *int  `json:"acceptRA,omitempty"`
}

// LinkSettings are a network's settings for the interface in the pod, other than [InterfaceSettings].
type LinkSettings struct {
	// SysctlIPv4 and SysctlIPv6 map the names of per-interface sysctls to values.
	SysctlIPv4 map[string]string `json:"sysctlIPv4,omitempty"`
	SysctlIPv6 map[string]string `json:"sysctlIPv6,omitempty"`
	// AllMulticast and Promiscuous set the interface flags of these names.
	AllMulticast bool `json:"allMulticast,omitempty"`
	Promiscuous  bool `json:"promiscuous,omitempty"`
	// Features maps the names of ethtool features to their state.
	Features map[string]bool `json:"features,omitempty"`
	// Sizes are the GSO and GRO limits.
	Sizes Sizes `json:"sizes,omitzero"`
	// VRF is the VRF that the interface joins, or zero.
	VRF VRF `json:"vrf,omitzero"`
	// Tuning holds the rings, channels, coalescing and busy polling of a VF or a physical NIC.
	Tuning v2alpha1.NetworkTuning `json:"tuning,omitzero"`
}

// VRF is a virtual routing and forwarding device in a pod.
type VRF struct {
	Name string `json:"name"`
	// Table is the VRF's routing table, or 0 to let the driver choose.
	Table int `json:"table,omitempty"`
}

// Sizes are the limits for segmentation (GSO) and for merging received frames (GRO). A field that is 0 leaves that
// limit unchanged. The agent converts the type to rtlink.Sizes, so both must have the same fields.
type Sizes struct {
	GSO     uint32 `json:"gso,omitempty"`
	GSOSegs uint32 `json:"gsoSegs,omitempty"`
	GRO     uint32 `json:"gro,omitempty"`
	GSOIPv4 uint32 `json:"gsoIPv4,omitempty"`
	GROIPv4 uint32 `json:"groIPv4,omitempty"`
}
