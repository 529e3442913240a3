// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import (
	"context"
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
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
	// RemoveHops is the part of Setup that a device also needs before a CNI plugin moves it, or nil. See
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
	NewShare func(name, owner string) Extended
	// ShareOf is set for a share. It is the name of the shared device.
	ShareOf string

	// Limits has what only the device's manager knows for [Info.Fit]: the parent with its mode and its MTU, and a
	// userspace driver that the host has bound.
	Limits devicefit.Facts
	// CheckConfig refuses configurations that this particular device cannot apply although its kind supports the
	// parameters. The error starts with the parameter's name.
	CheckConfig func(types.DeviceConfig) error

	// ReadRDMADevice is a function because its result can change during the life of a device value. Call it through
	// [Info.RDMADevice].
	ReadRDMADevice func() rdma.IBDevice

	// FreeWith is set if Free may have to bind the original driver again, which creates a new interface. It is Free
	// with a step that restores that interface. Call it through [Free].
	FreeWith func(context.Context, types.DeviceConfig, RestoreLink) error
	// ForNewInterface is set if the device's stored form depends on its interface. For a device that has lost its
	// driver, it returns the form that stays valid when Free binds that driver, and otherwise nil.
	ForNewInterface func() Extended

	// NeededByNode is set if the device can get the packets for its IP addresses before the node sees them. It reads
	// the addresses that the device must not have. Call it through [NeededByNode].
	NeededByNode func(types.DeviceConfig) (hostnet.Needed, error)
	// IsOnNodeNIC is set for the same devices. It reports from memory whether the last check has found the device on
	// the node's own NIC. Call it through [IsOnNodeNIC].
	IsOnNodeNIC func() bool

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
	// Rebindable is true if the interface outlives its pod, and a driver rebind recreates it. See [Extended.Rebind].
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
	// Driver is the kernel driver. For a prepared device, it is the driver from before Setup.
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
	// PFMTU is the MTU of that interface, or 0 if unknown.
	PFMTU int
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

// IdleState returns the state for the interface of a prepared device while it is on the host. A VF stays down, so that
// the host does not talk to the claim's VLAN. [Extended.Free] brings the VF up after restoring the VLAN.
func IdleState(d types.Device) nic.State {
	state := d.HostState()
	state.Up = state.Up && !InfoOf(d).isVF()
	return state
}

// RDMADevice returns the RDMA device that the interface has on the host, or zero.
func (i Info) RDMADevice() rdma.IBDevice { return read(i.ReadRDMADevice) }

func read[T any](f func() T) (value T) {
	if f != nil {
		value = f()
	}
	return value
}

// Exposes reports whether programs in the pod open the device directly, through RDMA or VFIO device files. Such
// programs lock the memory that the device accesses.
func (i Info) Exposes(cfg types.DeviceConfig) bool {
	return (cfg.RDMA && i.Supports("rdma")) || (cfg.Driver != "" && i.PCI.IOMMUGroup != nil)
}

// ExposureOf returns the device files that containers get, or zero if they use only the network interface.
func ExposureOf(d Extended, cfg types.DeviceConfig) (types.Exposure, error) {
	if !d.Info().Exposes(cfg) {
		return types.Exposure{}, nil
	}
	return d.Exposure(cfg)
}

// InfoOf describes the device of a table row. It returns the zero Info if the argument is nil.
func InfoOf(d types.Device) Info {
	if d == nil {
		return Info{}
	}
	return From(d).Info()
}

// Share is a [Extended] that is a share of another one. The periodic checks ask each device for its parent many times,
// and a whole [Info] costs far more.
type Share interface {
	// ShareOf returns [Info.ShareOf].
	ShareOf() string
}

// ShareOf returns [Info.ShareOf] for the device of a table row.
func ShareOf(d types.Device) string {
	switch d := d.(type) {
	case Share:
		return d.ShareOf()
	case Extended:
		return d.Info().ShareOf
	}
	return ""
}

// ParentsOn returns the names of the shared devices that a NIC can be the parent of.
func ParentsOn(ifName string) (names []string) {
	for _, kind := range []string{devicekind.Macvlan, devicekind.IPvlan, devicekind.IPoIB} {
		names = append(names, poolfilter.Port{Manager: kind, NIC: ifName}.ParentDevice())
	}
	return names
}
