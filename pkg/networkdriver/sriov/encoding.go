// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"regexp"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

const (
	// maxHostVLAN is the highest VLAN ID that a VF can have on the host. With some drivers, 4095 passes all tags.
	maxHostVLAN = 4095
	// maxNUMANode and maxVFID are the kernel's limits (MAX_NUMNODES; sriov_totalvfs is a 16 bit register).
	maxNUMANode = 1023
	maxVFID     = 1<<16 - 1
	// infiniBandAddrLen is the length in bytes of an IPoIB interface's address.
	infiniBandAddrLen = 20
)

var (
	pciIDFormat    = regexp.MustCompile(`^0x[0-9a-f]{4}$`)
	pcieRootFormat = regexp.MustCompile(`^pci[0-9a-f]{4,8}:[0-9a-f]{2}$`)
)

// journalData is what the journal stores in addition to the claim status record.
type journalData struct {
	Settings       nic.Settings   `json:"settings,omitzero"`
	Rights         types.VFRights `json:"rights,omitzero"`
	Addresses      nic.Addressing `json:"addresses,omitzero"`
	SoftRDMA       string         `json:"softRDMA,omitempty"`
	Minors         []int          `json:"minors,omitempty"`
	NoOverride     bool           `json:"noOverride,omitempty"`
	IgnoresRouters bool           `json:"ignoresRouters,omitempty"`
	StaysTrusted   bool           `json:"staysTrusted,omitempty"`
}

// Encode implements [device.Extended].
func (d *VFDevice) Encode(to device.Store) ([]byte, error) {
	type fields VFDevice // without the MarshalJSON method
	if to == device.ClaimStatus {
		return json.Marshal((*fields)(d))
	}
	n := struct {
		*fields
		journalData
	}{fields: (*fields)(d)}
	if d.Original != nil {
		n.Settings = d.Original.Settings
		n.Rights = d.Original.Rights
		n.Minors = d.Original.Minors
		n.NoOverride = d.Original.NoOverride
		n.Addresses = d.Original.Addresses
		n.IgnoresRouters = d.Original.ignoresRouters
		n.StaysTrusted = d.Original.staysTrusted
		if d.rdma.Soft {
			n.SoftRDMA = d.rdma.Name
		}
	}
	return json.Marshal(n)
}

// withJournalData returns the device with the data that only the journal stores.
func (d *VFDevice) withJournalData(data []byte) (types.Device, error) {
	var n journalData
	if err := json.Unmarshal(data, &n); err != nil {
		return nil, fmt.Errorf("decode VF: %w", err)
	}
	if err := n.Settings.Validate(); err != nil {
		return nil, fmt.Errorf("decode VF: settings: %w", err)
	}
	if err := n.Addresses.Validate(); err != nil {
		return nil, fmt.Errorf("decode VF: addresses: %w", err)
	}
	if err := n.Rights.Check(); err != nil {
		return nil, fmt.Errorf("decode VF: rights: %w", err)
	}
	if d.Original == nil {
		return d, nil
	}
	complete := *d
	original := *d.Original
	complete.Original = &original
	original.Settings = n.Settings
	original.Rights = n.Rights
	original.Minors = n.Minors
	original.NoOverride = n.NoOverride
	original.Addresses = n.Addresses
	original.ignoresRouters = n.IgnoresRouters
	original.staysTrusted = n.StaysTrusted
	if n.SoftRDMA != "" {
		complete.rdma = rdma.IBDevice{Name: n.SoftRDMA, Soft: true}
		if err := complete.rdma.Check(); err != nil {
			return nil, fmt.Errorf("decode VF: softRDMA: %w", err)
		}
	}
	d.manager.binder().AddMinors(d.Addr, n.Minors)
	return &complete, nil
}

// RestoreDevice implements [device.Manager].
func (m *Manager) RestoreDevice(data []byte) (types.Device, error) {
	return m.Decode(data, device.ClaimStatus)
}

// Decode implements [device.Manager].
func (m *Manager) Decode(data []byte, from device.Store) (types.Device, error) {
	decode := func(data []byte) (*VFDevice, error) { return m.decodeRecord(data, from) }
	return device.Decode(data, from, decode, (*VFDevice).withJournalData)
}

// decodeRecord tolerates unknown fields, because a newer agent may have written the record. It prefers sysfs to the
// record unless the VF is gone; a forged driver name, for example, would leave the interface in the pod. Only the
// interface's state before Setup is always taken from the record.
func (m *Manager) decodeRecord(data []byte, from device.Store) (*VFDevice, error) {
	d := &VFDevice{}
	if err := json.Unmarshal(data, d); err != nil {
		return nil, fmt.Errorf("decode VF: %w", err)
	}
	if err := d.check(); err != nil {
		return nil, fmt.Errorf("decode VF: %w", err)
	}
	vf, err := m.sysfs.virtFnOf(d)
	switch {
	case errors.Is(err, errNotVF):
		return nil, fmt.Errorf("%s: %w", d.Addr, errNotVF)
	case err == nil:
		seen := m.device(vf)
		d.VFID = seen.VFID
		d.Vendor = seen.Vendor
		d.DeviceID = seen.DeviceID
		d.PCIeRoot = seen.PCIeRoot
		d.NUMANode = seen.NUMANode
		d.IOMMUGroup = seen.IOMMUGroup
		d.rdma = seen.rdma
		d.infiniBand = seen.infiniBand
		d.rdmaOnly = seen.rdmaOnly
		d.representor = seen.representor
		d.pfMTU = seen.pfMTU
		d.pfDriver = seen.pfDriver
		// If the VF has no driver or the PF has no interface now, use the values from Setup. Only the record knows
		// the original driver of a rebound VF. That is safe, because only a driver that matches the VF can be bound
		// again.
		isReboundByPod := from != device.ClaimStatus &&
			(d.Driver == v2alpha1.DriverVFIO || (d.Original.Link.Name != "" && nic.IsUserspaceDriver(seen.Driver)))
		if !d.Original.Rebound && !isReboundByPod {
			d.Driver = cmp.Or(seen.Driver, d.Driver)
		}
		d.PFName = cmp.Or(seen.PFName, d.PFName)
		d.facts = &filterFacts{pf: m.sysfs.identify(vf.pf.addr)}
		if from == device.ClaimStatus { // a journal entry is trusted, so no filter is compared with it
			d.facts.altNames = d.Original.Link.AltNames
			d.facts.pfAltNames = m.altNamesOf(vf.pf)
		}
		d.linkMoved = d.Original.Link.Name == "" && vf.linkMissing()
	}
	d.manager = m
	return d, nil
}

// check validates the fields of a decoded device. The error names the field.
func (d *VFDevice) check() error {
	switch {
	case !nic.IsPCIAddr(d.Addr):
		return fmt.Errorf("pciAddr: %.64q is not a PCI address such as 0000:03:00.1", d.Addr)
	case d.Original == nil:
		return errors.New("original: is missing, the device was not prepared")
	case d.VFID < 0 || d.VFID > maxVFID:
		return fmt.Errorf("vfID: %d is not in 0..%d", d.VFID, maxVFID)
	case !pciIDFormat.MatchString(d.Vendor):
		return fmt.Errorf("vendor: %.64q is not a PCI identifier such as 0x8086", d.Vendor)
	case !pciIDFormat.MatchString(d.DeviceID):
		return fmt.Errorf("deviceID: %.64q is not a PCI identifier such as 0x8086", d.DeviceID)
	case !driverbind.IsName(d.Driver):
		return fmt.Errorf("driver: %.64q is not the name of a driver", d.Driver)
	case d.PCIeRoot != "" && !pcieRootFormat.MatchString(d.PCIeRoot):
		return fmt.Errorf("pcieRoot: %.64q is not a PCIe root such as pci0000:00", d.PCIeRoot)
	case d.NUMANode != nil && (*d.NUMANode < 0 || *d.NUMANode > maxNUMANode):
		return fmt.Errorf("numaNode: %d is not in 0..%d", *d.NUMANode, maxNUMANode)
	}
	hasLink := d.KernelIfaceName != "" || d.Original.Link.Name != ""
	return errors.Join(
		nic.State{MTU: d.MTU}.Validate(),
		checkIfName("pfName", d.PFName, hasLink),
		checkIfName("kernelIfName", d.KernelIfaceName, hasLink),
		checkIfName("original.link.name", d.Original.Link.Name, hasLink),
		checkLinkAddress("mac", d.MAC),
		checkMAC("original.permanentMAC", d.Original.PermMAC),
		checkLinkAddress("original.link.mac", d.Original.Link.MAC),
		checkMAC("original.assignedMAC", d.Original.AssignedMAC),
		inField("original.link", d.Original.Link.Validate()),
		checkVFSettings("original.vf", d.Original.VF),
	)
}

// inField prefixes the field path in an error with the name of the enclosing field.
func inField(field string, err error) error {
	if err != nil {
		return fmt.Errorf("%s.%w", field, err)
	}
	return nil
}

func checkVFSettings(field string, s VFSettings) error {
	switch {
	case s.VLAN < 0 || s.VLAN > maxHostVLAN:
		return fmt.Errorf("%s.vlan: %d is not in 0..%d", field, s.VLAN, maxHostVLAN)
	case s.QoS < 0 || s.QoS > 7:
		return fmt.Errorf("%s.qos: %d is not in 0..7", field, s.QoS)
	case s.VLANProto != 0 && s.VLANProto != unix.ETH_P_8021AD:
		return fmt.Errorf("%s.vlanProto: %d is neither 0 nor %d", field, s.VLANProto, unix.ETH_P_8021AD)
	}
	if err := s.Rights.Check(); err != nil {
		return fmt.Errorf("%s.rights.%w", field, err)
	}
	return checkMAC(field+".mac", s.MAC)
}

func checkIfName(field, name string, required bool) error {
	if name == "" && !required {
		return nil
	}
	if err := nic.ValidateName(name); err != nil {
		return fmt.Errorf("%s: %w", field, err)
	}
	return nil
}

// checkLinkAddress is like [checkMAC], but also accepts the address of an InfiniBand interface.
func checkLinkAddress(field, mac string) error {
	if addr, err := net.ParseMAC(mac); err == nil && len(addr) == infiniBandAddrLen && addr.String() == mac {
		return nil
	}
	return checkMAC(field, mac)
}

// checkMAC accepts an empty string or an Ethernet address in lower-case colon notation.
func checkMAC(field, mac string) error {
	if mac == "" {
		return nil
	}
	if addr, err := net.ParseMAC(mac); err != nil || len(addr) != 6 || addr.String() != mac {
		return fmt.Errorf("%s: %.64q is not an Ethernet address such as 02:00:00:00:00:01", field, mac)
	}
	return nil
}
