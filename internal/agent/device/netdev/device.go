// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package netdev

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/deviceattribute"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/rdma"
)

// Device is a whole NIC. It is immutable once it is published, and its JSON form is what a claim's record keeps.
type Device struct {
	// Addr is the PCI address, which is what the device is known by.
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
	// PolicyRouted is true for one that carries a default route of a policy table.
	PolicyRouted bool `json:"policyRouted,omitempty"`
	// Original is what the NIC was like before Setup; nil for a device that is not prepared.
	Original *Original `json:"original,omitempty"`

	// What follows is told by the kernel, and in no record.

	// PCIeRoot is the root complex, such as pci0000:00, and NUMANode nil for a device that is near to no node in particular.
	PCIeRoot string `json:"-"`
	NUMANode *int64 `json:"-"`
	// LinkSpeed is the highest in Mbit/s that the link had since the agent was started, 0 if unknown.
	LinkSpeed int `json:"-"`

	id      nic.Identity
	rdma    rdma.Device
	manager *Manager
}

// Original is what Setup found, and so what the NIC goes back to.
type Original struct {
	Link nic.State `json:"link"`
	// PermMAC is the permanent address, which tells the NIC from another in its slot.
	PermMAC string `json:"permanentMAC,omitempty"`
	// Own is nil if it is not known. The journal has it and records do not: whoever writes a claim's status must not choose the node's
	// addresses, and after a reboot the NIC has them already.
	Own *Own `json:"-"`
}

// Own is what a NIC loses when it moves, and what a pod can have set of it by ethtool(8).
type Own struct {
	nic.Addressing
	Settings nic.Settings `json:"settings,omitzero"`
	Sysctls  Sysctls      `json:"sysctls"`
}

var (
	_ types.Device     = (*Device)(nil)
	_ types.Owned      = (*Device)(nil)
	_ types.Addressed  = (*Device)(nil)
	_ types.Rememberer = (*Device)(nil)
	_ types.Noted      = (*Device)(nil)
	_ types.Verbed     = (*Device)(nil)
	_ types.Exposed    = (*Device)(nil)
)

// IfName implements [types.Device]: the PCI address as a DNS label, such as 0000-03-00-0.
func (d *Device) IfName() string { return strings.NewReplacer(":", "-", ".", "-").Replace(d.Addr) }

// KernelIfName implements [types.Device].
func (d *Device) KernelIfName() string { return d.KernelIfaceName }

// NIC implements [types.Owned].
func (d *Device) NIC() string { return d.id.Key() }

// maxAttributeLen is the longest string value that a ResourceSlice takes (resource.k8s.io/v1, DeviceAttribute).
const maxAttributeLen = 64

// Attrs implements [types.Device]. What is unknown is left out, and so is a string that the API would refuse the whole slice for.
func (d *Device) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	attrs := map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
		"rdma":    {BoolValue: ptr.To(d.rdma.Name != "")},
		"virtual": {BoolValue: ptr.To(false)},
	}
	for name, value := range map[resourceapi.QualifiedName]string{
		"ifName":                      d.IfName(),
		"kernelIfName":                d.KernelIfaceName,
		"mac":                         d.MAC,
		"vendor":                      d.Vendor,
		"deviceID":                    d.DeviceID,
		"driver":                      d.Driver,
		"rdmaDevice":                  d.rdma.Name,
		types.AttributeMultusDeviceID: d.Addr,
		deviceattribute.StandardDeviceAttributePCIBusID: d.Addr,
		deviceattribute.StandardDeviceAttributePCIeRoot: d.PCIeRoot,
	} {
		if value != "" && len(value) <= maxAttributeLen {
			attrs[name] = resourceapi.DeviceAttribute{StringValue: &value}
		}
	}
	for name, value := range map[resourceapi.QualifiedName]int{"mtu": d.MTU, "linkSpeed": d.LinkSpeed} {
		if value != 0 {
			attrs[name] = resourceapi.DeviceAttribute{IntValue: ptr.To(int64(value))}
		}
	}
	if d.NUMANode != nil {
		attrs[deviceattribute.StandardDeviceAttributeNUMANode] = resourceapi.DeviceAttribute{IntValue: ptr.To(*d.NUMANode)}
	}
	return attrs
}

// Match implements [types.Device]. A whole NIC has neither a physical function nor a parent link.
func (d *Device) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	if f == nil || d.PolicyRouted && !f.PolicyRouted {
		return false
	}
	match := func(allowed []string, value string) bool {
		return len(allowed) == 0 || value != "" && slices.Contains(allowed, value)
	}
	return match(f.DeviceManagers, Type.String()) &&
		match(f.IfNames, d.KernelIfaceName) &&
		match(f.PfNames, "") &&
		match(f.ParentIfNames, "") &&
		match(f.PciAddrs, d.Addr) &&
		match(f.VendorIDs, d.Vendor) &&
		match(f.DeviceIDs, d.DeviceID) &&
		match(f.Drivers, d.Driver)
}

// Link implements [types.Device].
func (d *Device) Link() nic.Identity {
	id := d.present()
	if d.Original != nil {
		id.PermMAC = d.Original.PermMAC
	}
	return id
}

// present returns what the interface is known by now, without its permanent address.
func (d *Device) present() nic.Identity {
	if d.Vendor == virtioVendor {
		return d.manager.sysfs.virtioID(d.Addr, d.id)
	}
	return d.id
}

// HostState implements [types.Device].
func (d *Device) HostState() nic.State {
	if d.Original == nil {
		return nic.State{}
	}
	state := d.Original.Link
	state.AltNames = slices.Clone(state.AltNames)
	return state
}

// Addressing implements [types.Addressed].
func (d *Device) Addressing() nic.Addressing {
	if d.Original == nil || d.Original.Own == nil {
		return nic.Addressing{}
	}
	return d.Original.Own.Addressing
}

// RDMADevice implements [types.Verbed].
func (d *Device) RDMADevice() rdma.Device { return d.rdma }

// Exposes implements [types.Exposed].
func (d *Device) Exposes(cfg types.DeviceConfig) bool { return cfg.RDMA }

// Exposure implements [types.Exposed].
func (d *Device) Exposure(types.DeviceConfig) (types.Exposure, error) {
	nodes, err := d.manager.rdma.Nodes(d.rdma, d.Addr)
	return types.Exposure{Address: d.Addr, Nodes: nodes}, err
}

// Validate implements [types.Device].
func (d *Device) Validate(cfg types.DeviceConfig) error {
	switch {
	case cfg.Vlan != nil:
		return errors.New("vlan: nothing would hold a whole NIC to a VLAN; leave the parameter out, or ask for a VF")
	case cfg.VLAN() != 0:
		return fmt.Errorf("network: %s is VLAN %d, and nothing would hold a whole NIC to it; ask for a VF", cfg.Network, cfg.VLAN())
	case !cfg.Rights().IsZero():
		return fmt.Errorf("network: %s has settings for VFs (spec.vf), which a whole NIC is not", cfg.Network)
	case cfg.Driver != "" || cfg.Vhost:
		return errors.New("driver: a whole NIC goes into a pod by its interface, with the driver that it has; leave driver and vhost out, or ask for a VF")
	case cfg.RDMA && d.rdma.Name == "":
		return fmt.Errorf("rdma: %s has no RDMA device: have the node load the NIC's module for that, or select devices that have the attribute rdma", d.IfName())
	case cfg.PodIfName == "":
		return nil
	}
	if err := types.ValidatePodIfName(cfg.PodIfName); err != nil {
		return fmt.Errorf("podIfName: %w", err)
	}
	return nil
}

// Merge implements [types.Device]. All that is published of a prepared device stays as it was when it was allotted.
func (d *Device) Merge(prepared types.Device) types.Device {
	p, ok := prepared.(*Device)
	if !ok || p.Addr != d.Addr {
		return d
	}
	merged := *p
	merged.Original = nil
	merged.manager, merged.LinkSpeed = d.manager, d.LinkSpeed
	return &merged
}

// MarshalJSON implements [json.Marshaler].
func (d *Device) MarshalJSON() ([]byte, error) {
	type fields Device
	return json.Marshal((*fields)(d))
}

// note is what the journal has beyond a record.
type note struct {
	Own      *Own   `json:"own,omitempty"`
	SoftRDMA string `json:"softRDMA,omitempty"`
}

// MarshalNote implements [types.Noted].
func (d *Device) MarshalNote() ([]byte, error) {
	type fields Device
	n := struct {
		*fields
		note
	}{fields: (*fields)(d)}
	if d.Original != nil {
		n.Own = d.Original.Own
	}
	if d.rdma.Soft {
		n.SoftRDMA = d.rdma.Name
	}
	return json.Marshal(n)
}

// RestoreNote implements [types.Noted].
func (d *Device) RestoreNote(data []byte) (types.Device, error) {
	var n note
	if err := json.Unmarshal(data, &n); err != nil {
		return nil, fmt.Errorf("decode NIC: %w", err)
	}
	if d.Original == nil || n.Own == nil {
		return d, nil
	}
	if err := errors.Join(n.Own.Addressing.Validate(), n.Own.Settings.Validate(), n.Own.Sysctls.validate()); err != nil {
		return nil, fmt.Errorf("decode NIC: own: %w", err)
	}
	noted, original := *d, *d.Original
	original.Own, noted.Original = n.Own, &original
	if n.SoftRDMA != "" {
		noted.rdma = rdma.Device{Name: n.SoftRDMA, Soft: true}
		if err := noted.rdma.Check(); err != nil {
			return nil, fmt.Errorf("decode NIC: softRDMA: %w", err)
		}
	}
	return &noted, nil
}
