// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// journalData is what the journal stores in addition to the claim status record.
type journalData struct {
	Own      *Own   `json:"own,omitempty"`
	Bindable bool   `json:"bindable,omitempty"`
	SoftRDMA string `json:"softRDMA,omitempty"`
}

// Encode implements [device.Extended].
func (d *NIC) Encode(to device.Store) ([]byte, error) {
	type fields NIC // without the MarshalJSON method
	if to == device.ClaimStatus {
		return json.Marshal((*fields)(d))
	}
	n := struct {
		*fields
		journalData
	}{fields: (*fields)(d)}
	if d.Original != nil {
		n.Own = d.Original.Own
		n.Bindable = d.isBindable
	}
	if d.rdma.Soft {
		n.SoftRDMA = d.rdma.Name
	}
	return json.Marshal(n)
}

// withJournalData returns the device with the data that only the journal stores.
func (d *NIC) withJournalData(data []byte) (types.Device, error) {
	var n journalData
	if err := json.Unmarshal(data, &n); err != nil {
		return nil, fmt.Errorf("decode NIC: %w", err)
	}
	if d.Original == nil || n.Own == nil {
		return d, nil
	}
	if err := errors.Join(n.Own.Addressing.Validate(), n.Own.Settings.Validate(), n.Own.Sysctls.validate()); err != nil {
		return nil, fmt.Errorf("decode NIC: own: %w", err)
	}
	complete := *d
	original := *d.Original
	complete.Original = &original
	original.Own = n.Own
	complete.isBindable = n.Bindable
	if n.SoftRDMA != "" {
		complete.rdma = rdma.IBDevice{Name: n.SoftRDMA, Soft: true}
		if err := complete.rdma.Check(); err != nil {
			return nil, fmt.Errorf("decode NIC: softRDMA: %w", err)
		}
	}
	return &complete, nil
}

// RestoreDevice implements [device.Manager].
func (m *Manager) RestoreDevice(data []byte) (types.Device, error) {
	return m.Decode(data, device.ClaimStatus)
}

// Decode implements [device.Manager].
func (m *Manager) Decode(data []byte, from device.Store) (types.Device, error) {
	var bound boundRecord
	if json.Unmarshal(data, &bound) == nil && bound.Snapshot != nil {
		return m.decodeBound(bound, from)
	}
	return device.Decode(data, from, m.decodeRecord, (*NIC).withJournalData)
}

// decodeRecord tolerates unknown fields, because a newer agent may have written the record. It prefers what the kernel
// reports to the record, unless the device is gone.
func (m *Manager) decodeRecord(data []byte) (*NIC, error) {
	d := &NIC{}
	if err := json.Unmarshal(data, d); err != nil {
		return nil, fmt.Errorf("decode NIC: %w", err)
	}
	if err := d.check(); err != nil {
		return nil, fmt.Errorf("decode NIC: %w", err)
	}
	if d.isPrebound() {
		return nil, errors.New("decode NIC: beforeVFIO: is missing")
	}
	d.altNames = d.Original.Link.AltNames
	c, err := m.sysfs.card(d.Addr)
	switch {
	case errors.Is(err, errVF):
		return nil, fmt.Errorf("%s: %w", d.Addr, err)
	case err != nil: // the NIC was removed or has lost its driver
		d.id = nic.PCI(d.Addr)
		d.manager = m
		d.rdmaOnly = d.Original.RDMAOnly
		return d, nil
	}
	if d.Original.RDMAOnly && !c.rdmaOnly && c.linkType != device.LinkInfiniBand {
		return nil, fmt.Errorf("decode NIC: original.rdmaOnly: %s has an interface", d.Addr)
	}
	seen := m.device(c)
	seen.rdmaOnly = d.Original.RDMAOnly // the module ib_ipoib can be loaded or unloaded during a claim
	seen.KernelIfaceName = d.KernelIfaceName
	seen.MTU = d.MTU
	seen.MAC = d.MAC
	seen.PolicyRouted = d.PolicyRouted
	seen.Original = d.Original
	seen.altNames = d.altNames
	return seen, nil
}

// check validates the fields of a decoded device. The error names the field.
func (d *NIC) check() error {
	switch {
	case !nic.IsPCIAddr(d.Addr):
		return fmt.Errorf("pciAddr: %.64q is not a PCI address such as 0000:03:00.0", d.Addr)
	case d.Original == nil:
		return errors.New("original: is missing, the device was not prepared")
	case (d.Original.RDMAOnly || d.isPrebound()) && d.Original.Link.Name == "":
		return nil
	case d.Original.Link.Name == "":
		return errors.New("original.link.name: is missing")
	}
	if err := nic.ValidateName(d.KernelIfaceName); err != nil {
		return fmt.Errorf("kernelIfName: %w", err)
	}
	if err := (nic.State{MTU: d.MTU, MAC: d.MAC}).Validate(); err != nil {
		return err
	}
	if err := d.Original.Link.Validate(); err != nil {
		return fmt.Errorf("original.link.%w", err)
	}
	if _, err := net.ParseMAC(d.Original.PermMAC); d.Original.PermMAC != "" && err != nil {
		return fmt.Errorf("original.permanentMAC: %.64q is not a hardware address", d.Original.PermMAC)
	}
	return nil
}
