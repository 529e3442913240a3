// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"cmp"
	"maps"
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// NIC is a physical NIC. It is immutable once published. Its JSON form is stored in the claim status record.
type NIC struct {
	// Addr is the PCI address, which identifies the device.
	Addr string `json:"pciAddr"`
	// KernelIfaceName is the interface name on the host; MTU is in bytes, and MAC in colon notation.
	KernelIfaceName string `json:"kernelIfName"`
	MTU             int    `json:"mtu"`
	MAC             string `json:"mac"`
	// Vendor and DeviceID are the PCI identifiers, such as 0x8086.
	Vendor   string `json:"vendor"`
	DeviceID string `json:"deviceID"`
	// Driver is the interface's kernel driver.
	Driver string `json:"driver"`
	// PolicyRouted is true if the NIC carries a default route of a policy routing table.
	PolicyRouted bool `json:"policyRouted,omitempty"`
	// Original is the snapshot from before Setup, or nil if the device is not prepared.
	Original *Original `json:"original,omitempty"`

	// The following fields come from the kernel and are not stored.

	// PCIeRoot is the root complex, such as pci0000:00. NUMANode is nil if the device has no NUMA affinity.
	PCIeRoot string `json:"-"`
	NUMANode *int64 `json:"-"`
	// LinkSpeed is the highest speed in Mbit/s that the link has had since the agent started, or 0 if unknown.
	LinkSpeed int `json:"-"`

	// altNames are the interface's alternative names on the host.
	altNames []string

	id      nic.Identity
	rdma    rdma.IBDevice
	manager *Manager
	// linkType and rdmaOnly have the same meaning as in [card].
	linkType device.LinkType
	rdmaOnly bool
	// iommuGroup is nil if the NIC is not behind an IOMMU.
	iommuGroup *int64
	// isBindable is true if the scan has found that a claim can have the NIC on vfio-pci.
	isBindable bool
}

// Original is the state from before Setup, which Free restores.
type Original struct {
	Link nic.State `json:"link"`
	// RDMAOnly is true if the NIC had an RDMA device and no interface.
	RDMAOnly bool `json:"rdmaOnly,omitempty"`
	// PermMAC is the permanent MAC address. It distinguishes the NIC from a replacement in the same slot.
	PermMAC string `json:"permanentMAC,omitempty"`
	// TrafficClass is the result of [device.Info.ReadTrafficClass].
	TrafficClass uint8 `json:"trafficClass,omitempty"`
	// Own is the NIC's host configuration, or nil if that is unknown. Only the journal stores it: a writer of the
	// claim's status must not be able to choose the node's addresses, and after a reboot the NIC is configured again
	// anyway.
	Own *Own `json:"-"`
}

var traits = device.Traits{
	Manager:         Type,
	Noun:            "a physical NIC",
	Parameters:      device.InterfaceParameters("bond", "driver", "keepAddresses", "mac", "rdma", "vhost"),
	Rebindable:      true,
	ExtraAttributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"virtual": {BoolValue: new(false)}},
}

// Info implements [device.Extended].
func (d *NIC) Info() device.Info {
	info := device.Info{
		Traits: traits, Name: d.name(), KernelIfName: d.KernelIfaceName, MTU: d.MTU, MAC: d.MAC, LinkSpeed: d.LinkSpeed,
		PolicyRouted: d.PolicyRouted, RDMAName: d.rdma.Name, OwnerKey: d.ownerKey(),
		PCI: device.PCI{
			Address: d.Addr, Vendor: d.Vendor, DeviceID: d.DeviceID, Driver: d.Driver, Root: d.PCIeRoot, NUMANode: d.NUMANode,
			IOMMUGroup: d.iommuGroup,
		},
		ReadRDMADevice: d.currentRDMADevice, FreeWith: d.freeWith, ForNewInterface: d.forNewInterface,
		LinkType: d.linkType, AltNames: d.altNames, RemoveHops: d.removeHops, CheckConfig: d.checkConfig,
	}
	if d.isBindable {
		info.ExtraAttributes = maps.Clone(info.ExtraAttributes)
		info.ExtraAttributes["allowVFIO"] = resourceapi.DeviceAttribute{BoolValue: new(true)}
	}
	if d.Original != nil && d.Original.Own != nil {
		info.Addressing = d.Original.Own.Addressing
		info.HostConfig = d.Original.Own.Config
	}
	return info
}

// These methods of [device.Extended] follow from Info and Encode.

func (d *NIC) IfName() string                        { return d.name() }
func (d *NIC) KernelIfName() string                  { return d.KernelIfaceName }
func (d *NIC) Attrs() types.Attributes               { return d.Info().Attributes() }
func (d *NIC) Validate(cfg types.DeviceConfig) error { return d.Info().Validate(cfg) }
func (d *NIC) MarshalJSON() ([]byte, error)          { return d.Encode(device.ClaimStatus) }

func (d *NIC) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool { return d.Info().Match(f) }

func (d *NIC) currentRDMADevice() rdma.IBDevice {
	if d.rdma.Name == "" {
		return d.rdma
	}
	return device.CurrentRDMADevice(d.manager.rdma, d.Addr, d.rdma)
}

func (d *NIC) name() string { return device.PCIName(d.Addr) }

func (d *NIC) ownerKey() string { return d.id.Key() }

func (d *NIC) hasLink() bool { return !d.rdmaOnly && !d.isPrebound() }

// Link returns how to recognize the NIC's interface in any network namespace.
func (d *NIC) Link() nic.Identity {
	if !d.hasLink() {
		return nic.Identity{}
	}
	id := d.currentIdentity()
	if d.Original != nil {
		id.PermMAC = d.Original.PermMAC
	}
	return id
}

// currentIdentity returns the interface's current identity, without its permanent MAC address.
func (d *NIC) currentIdentity() nic.Identity {
	if d.Vendor == virtioVendor {
		return d.manager.sysfs.virtioID(d.Addr, d.id)
	}
	return d.id
}

// HostState returns the state that the NIC's interface is restored to on the host.
func (d *NIC) HostState() nic.State {
	if d.Original == nil {
		return nic.State{}
	}
	state := d.Original.Link
	state.AltNames = slices.Clone(state.AltNames)
	return state
}

// Exposure implements [device.Extended].
func (d *NIC) Exposure(types.DeviceConfig) (types.Exposure, error) {
	nodes, err := d.manager.rdma.DeviceFiles(cmp.Or(d.currentRDMADevice(), d.rdma), d.Addr)
	return types.Exposure{Address: d.Addr, Nodes: nodes}, err
}

// Merge implements [device.Extended]. The published attributes of a prepared device stay as they were when the
// scheduler allocated it.
func (d *NIC) Merge(prepared types.Device) types.Device {
	if bound, ok := prepared.(*boundNIC); ok {
		prepared = bound.snapshot
	}
	p, ok := prepared.(*NIC)
	if !ok || p.Addr != d.Addr {
		return d
	}
	return d.withAttributesOf(p)
}

func (d *NIC) withAttributesOf(prepared *NIC) *NIC {
	merged := *prepared
	merged.Original = nil
	merged.manager = d.manager
	merged.LinkSpeed = d.LinkSpeed
	return &merged
}
