// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

// SRIOVDeviceManagerConfig configures the manager of SR-IOV virtual functions (VFs). The manager discovers the VFs of
// every physical function (PF) on the node. Ifaces and PFSelectors are needed only to configure PFs.
type SRIOVDeviceManagerConfig struct {
	// enabled turns the manager on.
	//
	// +optional
	// +kubebuilder:default=false
	Enabled bool `json:"enabled"`

	// ifaces configures PFs by name.
	//
	// +optional
	// +listType=map
	// +listMapKey=ifName
	// +kubebuilder:validation:MaxItems=64
	Ifaces []SRIOVDeviceConfig `json:"ifaces,omitempty"`

	// pfSelectors configures other PFs by their hardware. The first selector whose lists all match applies.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=16
	PFSelectors []SRIOVPFSelector `json:"pfSelectors,omitempty"`

	// guidRange provides the GUIDs of InfiniBand VFs that have none, on the PFs of ifaces and pfSelectors. Each PF
	// reserves 256. Nodes can share a range, but clusters on one fabric cannot.
	//
	// +optional
	GUIDRange *GUIDRange `json:"guidRange,omitempty"`

	// Wished are the PFs that an agent has added for wishes. They only set what the other entries leave unset.
	Wished []SRIOVDeviceConfig `json:"-"`
}

// SRIOVDeviceConfig configures one physical function.
//
// +kubebuilder:validation:XValidation:rule="!has(self.resize) || self.resize != 'WhenFree' || has(self.vfCount) && self.vfCount > 0",message="resize: WhenFree needs a vfCount of 1 or more",fieldPath=".resize"
type SRIOVDeviceConfig struct {
	// ifName is the PF's interface name.
	//
	// +required
	// +kubebuilder:validation:MaxLength=127
	// +kubebuilder:validation:XValidation:rule="self.matches('^[!-.0-9;-~]+$') && self != '.' && self != '..'",message="must be an interface name or alternative name: printable ASCII characters without space, '/' and ':', not '.' or '..'"
	IfName string `json:"ifName"`

	// vfCount is the number of VFs, at most the PF's sriov_totalvfs. If it is 0 or unset, the VFs stay as they are.
	//
	// +optional
	// +kubebuilder:default=0
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=4096
	VfCount int32 `json:"vfCount"`

	// mtu raises the PF's MTU, and never lowers it. The change always waits as with waitForDrain.
	//
	// +optional
	// +kubebuilder:validation:Minimum=68
	// +kubebuilder:validation:Maximum=65535
	MTU int32 `json:"mtu,omitempty"`

	// resize is when to recreate VFs whose number is not vfCount. The default is Never.
	//
	// +optional
	// +kubebuilder:validation:Enum=Never;WhenFree
	Resize string `json:"resize,omitempty"`

	// waitForDrain delays a resize until the node is cordoned or no VF of the PF is in use. The PF keeps serving new pods
	// until then.
	//
	// +optional
	WaitForDrain bool `json:"waitForDrain,omitempty"`
}

// SRIOVPFSelector configures the physical functions that match one value of each list that is set. It skips a PF that
// is part of the node's own network.
//
// +kubebuilder:validation:XValidation:rule="has(self.vendorIDs) && size(self.vendorIDs) > 0 || has(self.deviceIDs) && size(self.deviceIDs) > 0 || has(self.drivers) && size(self.drivers) > 0 || has(self.pciAddrs) && size(self.pciAddrs) > 0",message="a selector needs vendorIDs, deviceIDs, drivers or pciAddrs"
// +kubebuilder:validation:XValidation:rule="!has(self.resize) || self.resize != 'WhenFree' || has(self.vfCount) && self.vfCount > 0",message="resize: WhenFree needs a vfCount of 1 or more",fieldPath=".resize"
type SRIOVPFSelector struct {
	// vendorIDs matches the PF's vendor.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=6
	// +kubebuilder:validation:items:XValidation:rule="self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')",message="must be one PCI identifier of four hexadecimal digits, for example 8086 or 0x8086"
	VendorIDs []string `json:"vendorIDs,omitempty"`

	// deviceIDs matches the PF's device ID.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=6
	// +kubebuilder:validation:items:XValidation:rule="self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')",message="must be one PCI identifier of four hexadecimal digits, for example 8086 or 0x8086"
	DeviceIDs []string `json:"deviceIDs,omitempty"`

	// drivers matches the PF's driver.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=64
	// +kubebuilder:validation:items:XValidation:rule="self.matches('^[A-Za-z0-9._-]+$')",message="must be the name of a kernel driver: letters, digits, '.', '_' and '-'"
	Drivers []string `json:"drivers,omitempty"`

	// pciAddrs matches the PF's address.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=256
	// +kubebuilder:validation:items:MaxLength=20
	// +kubebuilder:validation:items:XValidation:rule="self.matches('(?i)^(pci[@/_-])?([0-9a-f]{1,8}[:_-])?[0-9a-f]{1,2}[:_-][01]?[0-9a-f][._-][0-7]$')",message="must be a PCI address, [domain:]bus:device.function in hexadecimal, for example 0000:03:00.1 or 03:00.1"
	PciAddrs []string `json:"pciAddrs,omitempty"`

	// ifNames narrows the other lists to PFs with these names. As in ifaces, such a PF may carry the node's network.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=127
	// +kubebuilder:validation:items:XValidation:rule="self.matches('^[!-.0-9;-~]+$') && self != '.' && self != '..'",message="must be an interface name or alternative name: printable ASCII characters without space, '/' and ':', not '.' or '..'"
	IfNames []string `json:"ifNames,omitempty"`

	// vfCount is as in ifaces.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=4096
	VfCount int32 `json:"vfCount,omitempty"`

	// mtu is as in ifaces.
	//
	// +optional
	// +kubebuilder:validation:Minimum=68
	// +kubebuilder:validation:Maximum=65535
	MTU int32 `json:"mtu,omitempty"`

	// resize is as in ifaces.
	//
	// +optional
	// +kubebuilder:validation:Enum=Never;WhenFree
	Resize string `json:"resize,omitempty"`

	// waitForDrain is as in ifaces.
	//
	// +optional
	WaitForDrain bool `json:"waitForDrain,omitempty"`
}

// These values specify when the agent changes the number of a PF's existing VFs, which requires removing all of them.
const (
	// ResizeNever keeps existing VFs.
	ResizeNever = "Never"
	// ResizeWhenFree unpublishes the PF's free VFs, waits until none is in use, and recreates them.
	ResizeWhenFree = "WhenFree"
)
