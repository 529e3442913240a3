// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import "cmp"

// BridgeDeviceManagerConfig configures the manager of Linux bridges. Each pod gets a veth whose peer is a bridge port.
type BridgeDeviceManagerConfig struct {
	// enabled turns the manager on.
	//
	// +optional
	// +kubebuilder:default=false
	Enabled bool `json:"enabled"`

	// parents lists the bridges.
	//
	// +optional
	// +listType=map
	// +listMapKey=ifName
	// +kubebuilder:validation:MaxItems=16
	Parents []BridgeParent `json:"parents,omitempty"`
}

// BridgeParent is a Linux bridge to which the agent connects pods.
type BridgeParent struct {
	// ifName names the bridge.
	//
	// +required
	// +kubebuilder:validation:MaxLength=15
	// +kubebuilder:validation:XValidation:rule="self.matches('^[!-.0-9;-~]+$') && self != '.' && self != '..'",message="must be an interface name: 1 to 15 printable ASCII characters without space, '/' and ':', not '.' or '..'"
	IfName string `json:"ifName"`

	// create makes the agent create a missing bridge for its first pod, and delete it after the last. Such a bridge
	// connects only the pods of one node.
	//
	// +optional
	Create bool `json:"create,omitempty"`

	// links is the maximum number of ports for pods. The default is 32 in a config, and 110 in a network.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=256
	Links int32 `json:"links,omitempty"`
}

func (c *BridgeDeviceManagerConfig) setDefaults() {
	for i := range c.Parents {
		c.Parents[i].Links = cmp.Or(c.Parents[i].Links, defaultLinks)
	}
}
