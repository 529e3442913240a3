// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import "cmp"

// IPoIBDeviceManagerConfig configures the manager of IPoIB child interfaces. Each pod gets its own child of an
// InfiniBand port, which stays on the host.
type IPoIBDeviceManagerConfig struct {
	// enabled turns the manager on.
	//
	// +optional
	// +kubebuilder:default=false
	Enabled bool `json:"enabled"`

	// parents lists the parent interfaces.
	//
	// +optional
	// +listType=map
	// +listMapKey=ifName
	// +kubebuilder:validation:MaxItems=16
	Parents []IPoIBParent `json:"parents,omitempty"`
}

// IPoIBParent is an InfiniBand port on which the agent creates child interfaces.
type IPoIBParent struct {
	// ifName names the port's own IPoIB interface. It must not be a child, a VF or a port of a bond.
	//
	// +required
	// +kubebuilder:validation:MaxLength=15
	// +kubebuilder:validation:XValidation:rule="self.matches('^[!-.0-9;-~]+$') && self != '.' && self != '..'",message="must be an interface name: 1 to 15 printable ASCII characters without space, '/' and ':', not '.' or '..'"
	IfName string `json:"ifName"`

	// mode is the children's transport. Recent ConnectX cards support only datagram.
	//
	// +optional
	// +kubebuilder:default=datagram
	// +kubebuilder:validation:Enum=datagram;connected
	Mode string `json:"mode,omitempty"`

	// links is the maximum number of children.
	//
	// +optional
	// +kubebuilder:default=32
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=256
	Links int32 `json:"links,omitempty"`

	// rdma lets claims use the parent's RDMA device, which reaches all of the port's partitions.
	//
	// +optional
	RDMA bool `json:"rdma,omitempty"`
}

func (c *IPoIBDeviceManagerConfig) setDefaults() {
	for i := range c.Parents {
		p := &c.Parents[i]
		p.Mode = cmp.Or(p.Mode, defaultIPoIBMode)
		p.Links = cmp.Or(p.Links, defaultLinks)
	}
}
