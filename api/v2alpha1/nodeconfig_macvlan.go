// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"cmp"
	"slices"
)

// DefaultParent is the name of a macvlan parent that stands for the NIC of each node's default route. The kernel gives
// no interface this name.
const DefaultParent = "default"

// MacvlanDeviceManagerConfig configures the manager of macvlan subinterfaces. Each pod gets its own subinterface of a
// parent NIC, which stays on the host.
//
// +kubebuilder:validation:XValidation:rule="!has(self.parents) || !has(self.ifaces) || !self.ifaces.exists(i, self.parents.exists(p, p.ifName == i.parentIfName))",message="an interface cannot be in both parents and ifaces",fieldPath=".ifaces"
type MacvlanDeviceManagerConfig struct {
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
	Parents []MacvlanParent `json:"parents,omitempty"`

	// ifaces lists more parent interfaces, in the form of Cilium's own network driver.
	//
	// +optional
	// +listType=map
	// +listMapKey=parentIfName
	// +kubebuilder:validation:MaxItems=16
	Ifaces []MacvlanDeviceConfig `json:"ifaces,omitempty"`
}

// MacvlanParent is a NIC on which the agent creates macvlan subinterfaces.
type MacvlanParent struct {
	// ifName names a physical NIC, bond, bridge or VLAN interface. It may have VFs and the node's addresses. It must
	// not be a VF or a port of a bond or bridge. The name default stands for the NIC of the node's default route.
	//
	// +required
	// +kubebuilder:validation:MaxLength=15
	// +kubebuilder:validation:XValidation:rule="self.matches('^[!-.0-9;-~]+$') && self != '.' && self != '..'",message="must be an interface name: 1 to 15 printable ASCII characters without space, '/' and ':', not '.' or '..'"
	IfName string `json:"ifName"`

	// mode is how subinterfaces reach each other: directly (bridge), through a hairpin switch (vepa), or not at all
	// (private). They never reach the host through the parent.
	//
	// +optional
	// +kubebuilder:default=bridge
	// +kubebuilder:validation:Enum=bridge;private;vepa
	Mode string `json:"mode,omitempty"`

	// links is the maximum number of subinterfaces. The default is 32 in a config, and 110 in a network.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=256
	Links int32 `json:"links,omitempty"`

	// rdma lets claims use the parent's RDMA device. It does not isolate tenants.
	//
	// +optional
	RDMA bool `json:"rdma,omitempty"`
}

// MacvlanDeviceConfig is a macvlan parent in the form of Cilium's own network driver.
type MacvlanDeviceConfig struct {
	// parentIfName is as ifName in parents.
	//
	// +required
	// +kubebuilder:validation:MaxLength=15
	// +kubebuilder:validation:XValidation:rule="self.matches('^[!-.0-9;-~]+$') && self != '.' && self != '..'",message="must be an interface name: 1 to 15 printable ASCII characters without space, '/' and ':', not '.' or '..'"
	ParentIfName string `json:"parentIfName"`

	// count is the maximum number of subinterfaces. If it is 0 or unset, the parent is not published.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=256
	Count int32 `json:"count,omitempty"`

	// mode is as in parents.
	//
	// +optional
	// +kubebuilder:default=bridge
	// +kubebuilder:validation:Enum=bridge;private;vepa
	Mode string `json:"mode,omitempty"`
}

// AllParents returns the parents of both lists that can have subinterfaces.
func (c *MacvlanDeviceManagerConfig) AllParents() []MacvlanParent {
	parents := slices.Clone(c.Parents)
	for _, p := range c.Ifaces {
		if p.Count > 0 {
			parents = append(parents, MacvlanParent{IfName: p.ParentIfName, Mode: p.Mode, Links: p.Count})
		}
	}
	return parents
}

func (c *MacvlanDeviceManagerConfig) setDefaults() {
	for i := range c.Parents {
		p := &c.Parents[i]
		p.Mode = cmp.Or(p.Mode, defaultMacvlanMode)
		p.Links = cmp.Or(p.Links, defaultLinks)
	}
	for i := range c.Ifaces {
		c.Ifaces[i].Mode = cmp.Or(c.Ifaces[i].Mode, defaultMacvlanMode)
	}
}
