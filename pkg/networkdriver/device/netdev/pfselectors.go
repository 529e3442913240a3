// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
)

// selectedForVFs reports whether a selector of the SR-IOV manager creates VFs on the card. names are the names of the
// card's interface. Such a card must stay on the host even while it has no VFs, as during a resize.
func (m *Manager) selectedForVFs(c card, names []string) bool {
	sriov := m.config.sriov
	isNamed := func(iface v2alpha1.SRIOVDeviceConfig) bool { return slices.Contains(names, iface.IfName) }
	if sriov == nil || !sriov.Enabled || slices.ContainsFunc(sriov.Ifaces, isNamed) {
		return false
	}
	pci := device.PCI{Address: c.addr, Vendor: c.vendor, DeviceID: c.deviceID, Driver: c.driver}
	for _, s := range sriov.PFSelectors {
		isListed := func(name string) bool { return slices.Contains(s.IfNames, name) }
		if pci.SelectedBy(s) && (len(s.IfNames) == 0 || slices.ContainsFunc(names, isListed)) {
			return s.VfCount > 0 && m.sysfs.isPF(c.addr) // The first selector that matches decides.
		}
	}
	return false
}

// isPF reports whether the PCI function can have VFs.
func (s sysfs) isPF(addr string) bool {
	_, err := os.Stat(filepath.Join(string(s), "bus/pci/devices", addr, "sriov_totalvfs"))
	return err == nil
}
