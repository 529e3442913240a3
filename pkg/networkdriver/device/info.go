// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package device

import (
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/linkconfig"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// Info describes a device. A kind fills the fields that apply to it; a zero field means "has none" or "unknown".
type Info struct {
	// Traits are the same for all devices of the kind.
	Traits

	// Name identifies the device on the node and in ResourceSlices. It is a DNS label that does not depend on the
	// current interface name.
	Name string
	// KernelIfName is the interface name on the host, or the last known one while the interface is in a pod.
	KernelIfName string
	// AltNames are the alternative names of that interface.
	AltNames []string
	// MTU is in bytes, and MAC is in colon notation.
	MTU int
	MAC string
	// LinkSpeed is the highest speed in Mbit/s that the link has had since the agent started.
	LinkSpeed int
	// LinkType is set for hardware.
	LinkType LinkType
	// PolicyRouted is true if the interface carries a default route of a policy routing table. Only a pool filter
	// that sets policyRouted selects such a device.
	PolicyRouted bool
	// Addressing holds the addresses and routes that a prepared device had on the host.
	Addressing nic.Addressing
	// HostConfig is everything that a prepared device had on the host. It is nil if only Addressing was recorded.
	HostConfig *linkconfig.Config
	// RemoveHops is the part of Prepare that a device also needs before a CNI plugin moves it, or nil. See
	// [linkconfig.Host.RemoveHops].
	RemoveHops func() error

	// PCI is set for a PCI function.
	PCI PCI
	// VF is set for an SR-IOV virtual function.
	VF VF
	// RDMAName is the name of the device's RDMA device at the time of the scan.
	RDMAName string
	// ReadRDMAPort returns the number of the port that the interface uses. If it is nil, that is the first port.
	ReadRDMAPort func() int
	// OwnerKey identifies the NIC to other programs on the node that move NICs into pods ([nic.Identity.Key]).
	OwnerKey string
	// Ports are the host interfaces that carry the device's frames. Devices with a common port are on the same L2
	// segment. A VF leaves it empty; see [Info.Uplinks].
	Ports []string

	// Shares is the number of claims that can use a shared device at the same time.
	Shares int
	// NewShare is set for a shared device, which is never prepared itself. The function returns one claim's share.
	// Whatever must be stable when the same claim is prepared again, such as the MAC address, is derived from owner.
	NewShare func(name, owner string) Device
	// ShareOf is set for a share. It is the name of the shared device.
	ShareOf string

	// CheckConfig refuses configurations that this particular device cannot apply although its kind supports the
	// parameters. The error starts with the parameter's name.
	CheckConfig func(types.DeviceConfig) error

	// The following are functions because their results can change during the life of a device value, and some kinds
	// read the results from sysfs. Call them through [Info.Link], [Info.HostState] and [Info.RDMADevice].
	ReadLink       func() nic.Identity
	ReadHostState  func() nic.State
	ReadRDMADevice func() rdma.Device

	// adapted is set if the device has its own attributes, filter and validation. See adapter.go.
	adapted types.Device
	// isDefaultParent is set by [AsDefaultParent].
	isDefaultParent bool
}

// AsDefaultParent describes the parent that follows the default route. Filters know it only as "default".
func AsDefaultParent(i Info) Info {
	i.isDefaultParent = true
	return i
}

// Traits describe a kind of device.
type Traits struct {
	// Manager is the type of the kind's manager.
	Manager types.DeviceManagerType
	// Noun names the kind in messages, with its article: "a physical NIC".
	Noun string
	// Parameters are the claim parameters that the kind supports. [Info.Validate] refuses all others.
	Parameters []string
	// Rebindable is true if the interface outlives its pod, and a driver rebind recreates it. See [Device.Rebind].
	Rebindable bool
	// IgnoresPFNames and IgnoresParentIfNames make pool filters skip those fields. Otherwise, a filter that sets a
	// field never selects a device that lacks the property.
	IgnoresPFNames, IgnoresParentIfNames bool
	// ExtraAttributes are published in addition to the attributes that are derived from [Info].
	ExtraAttributes map[resourceapi.QualifiedName]resourceapi.DeviceAttribute
}

// PCI describes a PCI function.
type PCI struct {
	// Address has the form 0000:03:00.1.
	Address string
	// Vendor and DeviceID have the form 0x8086.
	Vendor, DeviceID string
	// Driver is the kernel driver. For a prepared device, it is the driver from before Prepare.
	Driver string
	// Root is the PCIe root complex, such as pci0000:00.
	Root       string
	NUMANode   *int64
	IOMMUGroup *int64
}

// VF locates an SR-IOV virtual function.
type VF struct {
	// PFName is the interface name of the physical function.
	PFName string
	// PFAltNames are that interface's alternative names, and PF identifies the physical function.
	PFAltNames []string
	PF         PCI
	// Index is the VF's number on the PF.
	Index int
	// Representor is the name of the VF's representor on the host. It is empty unless the PF is in switchdev mode.
	Representor string
}

// LinkType is the link layer of a device. It is the value of the attribute linkType.
type LinkType string

// The link types. LinkOther is for an RDMA device with a transport of its own, such as Amazon's EFA.
const (
	LinkEthernet   LinkType = "ethernet"
	LinkInfiniBand LinkType = "infiniband"
	LinkOther      LinkType = "other"
)

// PCIName returns the device name for a PCI address: 0000:03:00.1 becomes 0000-03-00-1.
func PCIName(address string) string {
	return strings.Map(func(r rune) rune {
		if r == ':' || r == '.' {
			return '-'
		}
		return r
	}, address)
}

// IsShared reports whether several claims use the device at the same time, each through its own share.
func (i Info) IsShared() bool { return i.NewShare != nil }

// Uplinks returns the host interfaces that carry the device's frames: its ports, or the PF of a VF.
func (i Info) Uplinks() []string {
	if i.Ports == nil && i.VF.PFName != "" {
		return []string{i.VF.PFName}
	}
	return i.Ports
}

// Link returns how to recognize the device's interface in any network namespace, or zero if it has no interface.
func (i Info) Link() nic.Identity {
	if i.adapted != nil {
		return i.adapted.Link()
	}
	return read(i.ReadLink)
}

// HostState returns the state that the interface of a prepared device is restored to on the host.
func (i Info) HostState() nic.State {
	if i.adapted != nil {
		return i.adapted.HostState()
	}
	return read(i.ReadHostState)
}

// IdleState returns the state for the interface of a prepared device while it is on the host. A VF stays down, so that
// the host does not talk to the claim's VLAN. [Device.Release] brings the VF up after restoring the VLAN.
func (i Info) IdleState() nic.State {
	state := i.HostState()
	state.Up = state.Up && (i.adapted != nil || !i.isVF())
	return state
}

// RDMADevice returns the RDMA device that the interface has on the host, or zero.
func (i Info) RDMADevice() rdma.Device { return read(i.ReadRDMADevice) }

func read[T any](f func() T) (value T) {
	if f != nil {
		value = f()
	}
	return value
}

// Exposes reports whether programs in the pod open the device directly, through RDMA or VFIO device files. Such
// programs lock the memory that the device accesses.
func (i Info) Exposes(cfg types.DeviceConfig) bool {
	if i.adapted != nil {
		return adaptedExposes(i.adapted, cfg)
	}
	return cfg.RDMA && i.Supports("rdma") || cfg.Driver != "" && i.PCI.IOMMUGroup != nil
}

// ExposureOf returns the device files that containers get, or zero if they use only the network interface.
func ExposureOf(d Device, cfg types.DeviceConfig) (types.Exposure, error) {
	if !d.Info().Exposes(cfg) {
		return types.Exposure{}, nil
	}
	return d.Exposure(cfg)
}
