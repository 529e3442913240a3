// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Condition types of a node config. Ready is also used on a cluster config.
const (
	// ConditionReady is True when the observed generation is applied and works.
	ConditionReady = "Ready"

	// ConditionDegraded is True when part of the configuration could not be applied. The rest is in effect.
	ConditionDegraded = "Degraded"
	// ConditionContainerGate is False when the runtime does not resolve CDI devices or the CDI spec directory is not
	// writable. A container that lists a claim may then start without its devices while the agent is down, or fail to
	// start at all. The condition is Unknown until the runtime has resolved a CDI device.
	ConditionContainerGate = "ContainerGate"
)

// MaxSkippedDevices limits the length of status.skippedDevices. The counts per manager remain exact.
const MaxSkippedDevices = 64

// MaxPoolPFs limits the length of status.pools[].pfs.
const MaxPoolPFs = 64

// MaxPFs limits the length of status.pfs.
const MaxPFs = 128

// MaxHostInterfaces limits the length of status.interfaces, and MaxOtherNames that of an interface's otherNames.
const MaxHostInterfaces, MaxOtherNames = 64, 8

// MaxReasonLength limits the length of a skipped device's reason and of a pool's or PF's message, in characters.
const MaxReasonLength = 1024

// CiliumNetworkDriverNodeConfigStatus reports how the node's agent applied the configuration.
type CiliumNetworkDriverNodeConfigStatus struct {
	// observedGeneration is the generation that the agent applied and that this status describes.
	//
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`

	// conditions are Ready, Degraded and ContainerGate.
	//
	// +optional
	// +listType=map
	// +listMapKey=type
	// +kubebuilder:validation:MaxItems=16
	Conditions []metav1.Condition `json:"conditions,omitempty"`

	// problems lists the first 64 problems, the most severe first. Those that differ only in their message appear once.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	Problems []Problem `json:"problems,omitempty"`

	// driverName is the DRA driver name in use.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=63
	DriverName string `json:"driverName,omitempty"`

	// devices is the number of devices advertised to the scheduler.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Devices int32 `json:"devices"`

	// allocatedDevices is the number of devices prepared for a claim.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	AllocatedDevices int32 `json:"allocatedDevices"`

	// addressDigest is a hash of the addresses that the node's devices have. If the Address objects differ from it, the
	// operator asks the agent to repair them.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=64
	AddressDigest string `json:"addressDigest,omitempty"`

	// duplicateAddresses names the first 64 Address objects that belong to another device, although a device of this
	// node has their address.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=253
	DuplicateAddresses []string `json:"duplicateAddresses,omitempty"`

	// routing has what the operator needs to keep the cluster reachable in the node's pods.
	//
	// +optional
	Routing *RoutingStatus `json:"routing,omitempty"`

	// managers counts the devices of each enabled device manager.
	//
	// +optional
	// +listType=map
	// +listMapKey=manager
	// +kubebuilder:validation:MaxItems=16
	Managers []DeviceManagerStatus `json:"managers,omitempty"`

	// pools counts the devices of each pool, including removed pools that still have prepared devices.
	//
	// +optional
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=1024
	Pools []DevicePoolStatus `json:"pools,omitempty"`

	// wishes reports on each wish.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=256
	Wishes []WishStatus `json:"wishes,omitempty"`

	// pfs reports on sriov.ifaces, sriov.pfSelectors and the PFs of wishes.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=128
	PFs []PFStatus `json:"pfs,omitempty"`

	// interfaces lists the first 64 of the node's interfaces that a network could name. VFs and the links of pods are
	// left out. kubectl ndev diff judges a network's device by them.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	Interfaces []HostInterface `json:"interfaces,omitempty"`

	// moreInterfaces is true if interfaces lacks some interfaces or names.
	//
	// +optional
	MoreInterfaces bool `json:"moreInterfaces,omitempty"`

	// rdmaMode is the RDMA network namespace mode; see rdma-system(8). It is unset if the kernel has no RDMA.
	//
	// +optional
	// +kubebuilder:validation:Enum=shared;exclusive
	RDMAMode string `json:"rdmaMode,omitempty"`

	// features lists the optional features detected: the API server's ConsumableCapacity and DeviceTaints (at agent
	// startup), and the runtime's NRI and CDI (after the first container with a claim).
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=32
	// +kubebuilder:validation:items:MaxLength=64
	Features []string `json:"features,omitempty"`

	// poolUse summarizes free and advertised devices per pool for display, such as "sriov-pool 4/7". It may be
	// truncated.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=1024
	PoolUse string `json:"poolUse,omitempty"`

	// withoutCounters lists PFs that report no VF counters. Their VFs that use a userspace driver have no traffic
	// metrics.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=15
	WithoutCounters []string `json:"withoutCounters,omitempty"`

	// skippedDevices lists the first 64 devices that are deliberately not published.
	//
	// +optional
	// +listType=map
	// +listMapKey=manager
	// +listMapKey=device
	// +kubebuilder:validation:MaxItems=64
	SkippedDevices []SkippedDevice `json:"skippedDevices,omitempty"`
}

// DeviceManagerStatus counts the devices of one manager.
type DeviceManagerStatus struct {
	// manager is the name of the device manager.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Manager string `json:"manager"`

	// devices is the number of devices in the inventory.
	//
	// +required
	// +kubebuilder:validation:Minimum=0
	Devices int32 `json:"devices"`

	// skipped is the number of devices that are deliberately not published.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Skipped int32 `json:"skipped"`
}

// DevicePoolStatus counts the devices of one pool.
type DevicePoolStatus struct {
	// name is the name of the pool.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Name string `json:"name"`

	// devices is the number of devices advertised in the pool.
	//
	// +required
	// +kubebuilder:validation:Minimum=0
	Devices int32 `json:"devices"`

	// allocated is the number of the pool's devices prepared for a claim.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Allocated int32 `json:"allocated"`

	// free is the number of advertised devices that are not prepared.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Free int32 `json:"free"`

	// pfs lists the first 64 PFs of the pool's devices. A PF whose devices disappear stays listed until the node config
	// changes. Pools that share a PF are on one L2 segment.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=15
	PFs []string `json:"pfs,omitempty"`

	// nics describes the first 64 NICs of the pool's devices, which decides whether they suit a network.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=64
	NICs []NICStatus `json:"nics,omitempty"`

	// message explains why the pool is empty, and names settings without effect.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=1024
	Message string `json:"message,omitempty"`
}

// NICStatus describes the devices that one device manager has on one NIC.
type NICStatus struct {
	// manager is the device manager.
	//
	// +required
	Manager string `json:"manager"`

	// name is the name of the parent, the PF or the physical NIC.
	//
	// +required
	Name string `json:"name"`

	// maxMTU is the MTU of a parent or a PF, which its devices cannot exceed.
	//
	// +optional
	MaxMTU int32 `json:"maxMTU,omitempty"`

	// noRDMA is true if the free devices have no RDMA device.
	//
	// +optional
	NoRDMA bool `json:"noRDMA,omitempty"`

	// noVLANFiltering is true for a bridge that does not separate VLANs.
	//
	// +optional
	NoVLANFiltering bool `json:"noVLANFiltering,omitempty"`

	// nodeNIC is true for an ipvlan parent that carries the node's own traffic.
	//
	// +optional
	NodeNIC bool `json:"nodeNIC,omitempty"`

	// fault is set if none of the devices is healthy.
	//
	// +optional
	Fault string `json:"fault,omitempty"`
}

// HostInterface describes an interface of the node, whether or not the driver uses it.
type HostInterface struct {
	// name is the kernel's name.
	//
	// +required
	// +kubebuilder:validation:MaxLength=15
	Name string `json:"name"`

	// otherNames are its alternative names and its alias, and default if it alone has the default route.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=8
	// +kubebuilder:validation:items:MaxLength=127
	OtherNames []string `json:"otherNames,omitempty"`

	// type is the link type, such as bond or bridge. It is unset for an Ethernet card.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=32
	Type string `json:"type,omitempty"`

	// mtu is its present MTU.
	//
	// +optional
	MTU int32 `json:"mtu,omitempty"`

	// maxMTU is the highest MTU of a PF.
	//
	// +optional
	MaxMTU int32 `json:"maxMTU,omitempty"`

	// vfs is the present number of its VFs.
	//
	// +optional
	VFs int32 `json:"vfs,omitempty"`

	// maxVFs is the number of VFs that it supports.
	//
	// +optional
	MaxVFs int32 `json:"maxVFs,omitempty"`

	// noCarrier is true if it is down or has no carrier.
	//
	// +optional
	NoCarrier bool `json:"noCarrier,omitempty"`

	// isPort is true if it belongs to a bridge, a bond or a VRF.
	//
	// +optional
	IsPort bool `json:"isPort,omitempty"`

	// hasAddress is true if the node has an address on it that is not link-local.
	//
	// +optional
	HasAddress bool `json:"hasAddress,omitempty"`

	// vlanFiltering is true for a bridge that separates VLANs.
	//
	// +optional
	VLANFiltering bool `json:"vlanFiltering,omitempty"`
}

// PFStatus reports on one configured physical function, or on an entry of the configuration that matches none.
type PFStatus struct {
	// entry is the path of the entry.
	//
	// +required
	Entry string `json:"entry"`

	// name is the PF's interface name.
	//
	// +optional
	Name string `json:"name,omitempty"`

	// vfs is the current number of VFs.
	//
	// +optional
	VFs int32 `json:"vfs"`

	// state is Configured, Waiting, Changing, Skipped or Failed.
	//
	// +required
	State PFState `json:"state"`

	// message gives the progress or the cause.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=1024
	Message string `json:"message,omitempty"`
}

// PFState is the state of a configured physical function.
type PFState string

// The states of a physical function.
const (
	// PFConfigured means that the PF is as configured.
	PFConfigured PFState = "Configured"
	// PFWaiting means that the agent changes the PF later, usually when its VFs are no longer in use.
	PFWaiting PFState = "Waiting"
	// PFChanging means that the kernel is creating or removing VFs.
	PFChanging PFState = "Changing"
	// PFSkipped means that a selector matches no PF, or one that it must leave alone.
	PFSkipped PFState = "Skipped"
	// PFFailed means that a setting cannot be applied. The node is Degraded.
	PFFailed PFState = "Failed"
)

// SkippedDevice is a device that is deliberately not published.
type SkippedDevice struct {
	// manager is the name of the device's manager.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Manager string `json:"manager"`

	// device is the name that the device would be published under.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Device string `json:"device"`

	// reason explains why the device is not published.
	//
	// +required
	// +kubebuilder:validation:MaxLength=1024
	Reason string `json:"reason"`
}

// The features in a node config's status.
const (
	FeatureCDI                = "CDI"
	FeatureConsumableCapacity = "ConsumableCapacity"
	FeatureDeviceTaints       = "DeviceTaints"
	FeatureNRI                = "NRI"
)
