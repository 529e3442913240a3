// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package netdev

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// RestoreDevice implements [types.DeviceManager]. Unknown fields are tolerated, since a newer agent may have written the record. What the
// kernel tells of the device is not taken from it, unless the device is gone.
func (m *Manager) RestoreDevice(data []byte) (types.Device, error) {
	d := &Device{}
	if err := json.Unmarshal(data, d); err != nil {
		return nil, fmt.Errorf("decode NIC: %w", err)
	}
	if err := d.check(); err != nil {
		return nil, fmt.Errorf("decode NIC: %w", err)
	}
	c, err := m.sysfs.card(d.Addr)
	switch {
	case errors.Is(err, errVF):
		return nil, fmt.Errorf("%s: %w", d.Addr, err)
	case err != nil: // it was removed, or has lost its driver
		d.id, d.manager = nic.PCI(d.Addr), m
		return d, nil
	}
	seen := m.device(c)
	seen.KernelIfaceName, seen.MTU, seen.MAC = d.KernelIfaceName, d.MTU, d.MAC
	seen.PolicyRouted, seen.Original = d.PolicyRouted, d.Original
	return seen, nil
}

// check verifies the form of a decoded device. The error names the field.
func (d *Device) check() error {
	switch {
	case !nic.IsPCIAddr(d.Addr):
		return fmt.Errorf("pciAddr: %.64q is not a PCI address such as 0000:03:00.0", d.Addr)
	case d.Original == nil:
		return errors.New("original: is missing, the device was not prepared")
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
