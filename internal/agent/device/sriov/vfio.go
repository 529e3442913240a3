// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/cilium/networkdriver/internal/crashpoint"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// A container may open the node of an IOMMU group by its device number for as long as it runs, and a process keeps what it has open for longer.
// What is here keeps both from reaching the VF of another claim.

// minorsKey is locked in [Drivers.changes] from when a minor number is foreseen until the VF has it.
const minorsKey = "minors"

// vfioMinor returns the minor number that the node of the VF's IOMMU group has, or would get now: the lowest that is free
// (vfio_group_alloc in the kernel's drivers/vfio/group.c).
func (s sysfs) vfioMinor(addr string) (int, error) {
	own, err := s.linkBase(addr, "iommu_group")
	if err != nil {
		return 0, err
	}
	dir := filepath.Join(s.root, "devices/virtual/vfio")
	groups, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, fmt.Errorf("list the nodes of IOMMU groups: %w", err)
	}
	taken := map[int]bool{}
	for _, group := range groups {
		text, _ := readTrimmed(filepath.Join(dir, group.Name(), "dev"))
		var major, minor int
		if _, err := fmt.Sscanf(text, "%d:%d", &major, &minor); err != nil {
			continue // it is just going
		}
		if group.Name() == own {
			return minor, nil
		}
		taken[minor] = true
	}
	minor := 0
	for taken[minor] {
		minor++
	}
	return minor, nil
}

// addMinors notes minor numbers that containers may have of the VF, and dropMinors that they have none.
func (d *Drivers) addMinors(addr string, minors []int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.minors == nil {
		d.minors = map[string][]int{}
	}
	all := append(d.minors[addr], minors...)
	slices.Sort(all)
	d.minors[addr] = slices.Compact(all)
}

func (d *Drivers) dropMinors(addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.minors, addr)
}

// withMinor returns the VFs of which containers may have the minor number.
func (d *Drivers) withMinor(minor int) (addrs []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for addr, minors := range d.minors {
		if slices.Contains(minors, minor) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// checkMinor refuses a VF that containers of another claim could open, as their own VF was made anew and has lost its number.
func (m *Manager) checkMinor(addr string) error {
	minor, err := m.sysfs.vfioMinor(addr)
	if err != nil {
		return err
	}
	return m.refuseMinor(addr, minor)
}

func (m *Manager) refuseMinor(addr string, minor int) error {
	for _, other := range m.drivers.withMinor(minor) {
		if other != addr {
			return fmt.Errorf("driver: its device node would be one that containers still have of VF %s, which has lost it: if that lasts, delete their pod", other)
		}
	}
	return nil
}

// noteMinor returns the device, which is on vfio-pci, with its minor number among those that it has had.
func (m *Manager) noteMinor(d *Device) (*Device, error) {
	minor, err := m.sysfs.vfioMinor(d.Addr)
	if err != nil || slices.Contains(d.Original.Minors, minor) {
		return d, err
	}
	if err := m.refuseMinor(d.Addr, minor); err != nil { // somebody else may have got the one that was foreseen
		return nil, err
	}
	noted, original := *d, *d.Original
	original.Minors, noted.Original = append(slices.Clone(original.Minors), minor), &original
	return &noted, nil
}

// revoke takes a VF that stays on vfio-pci from whoever still has it open, by binding that driver anew: the kernel waits for them.
func (m *Manager) revoke(ctx context.Context, d *Device) error {
	m.drivers.away(d)
	return m.drivers.changes.Do(ctx, d.Addr, func() error {
		override, err := m.sysfs.bus().Override(d.Addr)
		if errors.Is(err, fs.ErrNotExist) {
			return nil // the VF is gone
		}
		driver, driverErr := m.sysfs.linkBase(d.Addr, "driver")
		if err := errors.Join(err, driverErr); err != nil || driver != "" && driver != types.DriverVFIO {
			return err
		}
		if d.Original.NoOverride && override == types.DriverVFIO {
			override = "" // an agent was ended in what follows
		}
		// Without driver_override vfio-pci takes no device.
		if err := m.sysfs.bus().SetOverride(d.Addr, types.DriverVFIO); err != nil {
			return err
		}
		crashpoint.Here(crashpoint.DriverCleared)
		err = m.sysfs.bus().Unbind(d.Addr)
		crashpoint.Here(crashpoint.DriverReleased)
		err = errors.Join(err, m.sysfs.bus().Bind(d.Addr, types.DriverVFIO))
		crashpoint.Here(crashpoint.DriverBack)
		return errors.Join(err, m.sysfs.bus().SetOverride(d.Addr, override))
	})
}

// randomMAC returns a locally administered unicast address.
func randomMAC() string {
	mac := net.HardwareAddr{0x02, 0, 0, 0, 0, 0}
	_, _ = rand.Read(mac[1:])
	return mac.String()
}
