// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/cilium/networkdriver/internal/crashpoint"
	"github.com/cilium/networkdriver/internal/kernel/driverbind"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Drivers tracks the driver changes of the node's VFs. Successive managers must share one.
type Drivers struct {
	// changes serializes driver changes for each VF, by PCI address.
	changes driverbind.Changes

	mu sync.Mutex // guards the fields below
	// found holds the original state of the VFs whose driver the agent has changed. Scans publish this state instead of
	// the temporary one.
	found map[string]*Device
	// minors are [Original.Minors] of VFs, by their PCI addresses.
	minors map[string][]int
}

// markRebound records that the VF's driver is about to change. clearRebound records that the original driver is bound
// again.
func (d *Drivers) markRebound(dev *Device) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.found == nil {
		d.found = map[string]*Device{}
	}
	d.found[dev.Addr] = dev
}

func (d *Drivers) clearRebound(addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.found, addr)
	delete(d.minors, addr) // the VF's journal entry may have been decoded again in the meantime
}

// originalOf returns the original state of a VF whose driver the agent has changed, or nil.
func (d *Drivers) originalOf(addr string) *Device {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.found[addr]
}

// checkCanBind returns why the driver cannot or must not be bound to the VF. It changes nothing.
func (m *Manager) checkCanBind(vf *virtFn, driver string) error {
	if err := m.checkGroup(vf); err != nil {
		return err
	}
	if vf.driver == driver {
		return nil
	}
	if err := m.sysfs.bus().CheckLoaded(driver); err != nil {
		return fmt.Errorf("driver: %w", err)
	}
	switch override, err := m.sysfs.bus().Override(vf.addr); {
	case err != nil:
		return err
	case override != "":
		return fmt.Errorf("driver: driver_override of the VF says %.64q, which somebody else has set: clear it (echo > /sys/bus/pci/devices/%s/driver_override), "+
			"or have the VF bound to %s for good", override, vf.addr, driver)
	}
	return nil
}

// bindRequestedDriver binds the requested driver to the prepared VF, which is already in its VLAN. If that fails, the
// VF gets its original driver again where possible.
func (m *Manager) bindRequestedDriver(ctx context.Context, vf *virtFn, d *Device, driver string) error {
	if vf.driver == driver {
		return nil
	}
	if !d.Original.Rebound {
		return fmt.Errorf("driver: the VF had %s bound to it and now has %s: bind %s again", driver, cmp.Or(vf.driver, "none"), driver)
	}
	if err := m.checkGroup(vf); err != nil {
		return err
	}
	m.drivers.markRebound(d)
	err := m.drivers.changes.Do(ctx, d.Addr, func() error {
		switch override, err := m.sysfs.bus().Override(d.Addr); {
		case err != nil:
			return err
		case override != "" && override != driver:
			return fmt.Errorf("driver: driver_override of the VF says %.64q, which somebody else has set", override)
		case override == "":
			if err := m.sysfs.bus().SetOverride(d.Addr, driver); err != nil {
				return err
			}
		}
		crashpoint.Here(crashpoint.DriverChosen)
		if err := m.sysfs.bus().Unbind(d.Addr); err != nil {
			return err
		}
		crashpoint.Here(crashpoint.DriverUnbound)
		err := m.sysfs.bus().Bind(d.Addr, driver)
		crashpoint.Here(crashpoint.DriverBound)
		return err
	})
	if err != nil {
		return err
	}
	m.log.Info("Driver bound to a VF for its claim", "device", d.name(), "driver", driver, "before", d.Driver)
	return nil
}

// restoreDriver binds the original driver again, waits for its interface, and returns the device with that interface.
// It returns d itself if the driver never changed. The administrative MAC address is restored while no driver is bound,
// because a running driver would not notice the change.
func (d *Device) restoreDriver(ctx context.Context) (*Device, error) {
	d.manager.drivers.dropMinors(d.Addr) // the claim's containers have exited
	if d.Original == nil || !d.Original.Rebound {
		return d, nil
	}
	restored, original := *d, *d.Original
	original.Rebound, restored.Original = false, &original
	if err := d.manager.bindOriginalDriver(ctx, d); err != nil {
		return nil, fmt.Errorf("bind the driver %s back to VF %s: %w", d.Driver, d.Addr, err)
	}
	return &restored, nil
}

func (m *Manager) bindOriginalDriver(ctx context.Context, d *Device) error {
	var vf *virtFn
	var override string
	// Reading driver_override blocks while the kernel waits for a process to close the device.
	err := m.drivers.changes.Do(ctx, d.Addr, func() (err error) {
		if vf, err = m.sysfs.virtFnOf(d); err == nil {
			override, err = m.sysfs.bus().Override(d.Addr)
		}
		return err
	})
	switch {
	case errors.Is(err, errGone), errors.Is(err, errNotVF):
		return m.sysfs.checkSysfsMounted(d.Addr)
	case err != nil:
		return err
	}
	macChanged, err := m.macChanged(ctx, vf, d)
	if err != nil {
		return err
	}
	if vf.driver == d.Driver && override == "" && !macChanged {
		return m.awaitInterface(ctx, d)
	}
	m.drivers.markRebound(d)
	err = m.drivers.changes.Do(ctx, d.Addr, func() error {
		if override == types.DriverVFIO {
			if err := m.sysfs.bus().SetOverride(d.Addr, ""); err != nil {
				return err
			}
		}
		crashpoint.Here(crashpoint.DriverCleared)
		return m.sysfs.bus().Unbind(d.Addr)
	})
	if err != nil {
		return err
	}
	crashpoint.Here(crashpoint.DriverReleased)
	if macChanged {
		if err := m.restoreAdminMAC(ctx, vf, d); err != nil {
			return err
		}
	}
	err = m.drivers.changes.Do(ctx, d.Addr, func() error { return m.sysfs.bus().Bind(d.Addr, d.Driver) })
	crashpoint.Here(crashpoint.DriverBack)
	if err != nil {
		return err
	}
	m.log.Info("Driver of a VF is back after its claim", "device", d.name(), "driver", d.Driver)
	return m.awaitInterface(ctx, d)
}

// macChanged reports whether the VF's administrative MAC address may differ from the one before Prepare. A recreated VF
// keeps its new address.
func (m *Manager) macChanged(ctx context.Context, vf *virtFn, d *Device) (bool, error) {
	if vf.pf.ifName == "" || d.wasRecreated() {
		return false, nil
	}
	settings, release, err := m.lockPF(ctx, vf)
	if err != nil {
		return false, err
	}
	defer release()
	now, inTable := settings[vf.id]
	return inTable && (now.MAC != d.Original.VF.MAC || d.adminMACFollowsInterface()), nil
}

// adminMACFollowsInterface reports whether the MAC address in the VF table may have merely mirrored the interface's
// address, as it does with igb. That cannot be distinguished from an address that an administrator set. In this case,
// Release clears the address that Prepare set, because a fixed address would stop later pods from changing theirs and
// from using multicast. The table mirrors the interface again once the interface is restored.
func (d *Device) adminMACFollowsInterface() bool {
	return d.Original.Link.MAC != "" && d.Original.VF.MAC == d.Original.Link.MAC
}

func (m *Manager) restoreAdminMAC(ctx context.Context, vf *virtFn, d *Device) error {
	settings, release, err := m.lockPF(ctx, vf)
	if err != nil {
		return err
	}
	defer release()
	if d.adminMACFollowsInterface() {
		if err := m.kernel.SetVFMAC(vf.pf.ifIndex, vf.id, ""); err != nil {
			return fmt.Errorf("clear the address of VF %d on PF %s: %w", vf.id, vf.pf.ifName, err)
		}
		return nil
	}
	return m.change(ctx, vf, macSetting, settings[vf.id], d.Original.VF)
}

// awaitInterface waits for the driver to create the interface, if the VF originally had one.
func (m *Manager) awaitInterface(ctx context.Context, d *Device) error {
	if d.Original.Link.Name == "" {
		return nil
	}
	err := driverbind.AwaitInterface(ctx, d.Driver, func() (bool, error) {
		dev, err := m.sysfs.netdev(d.Addr)
		return dev != nil, err
	})
	if err == nil {
		_, err = m.linkAfterUdev(ctx, d.Addr, d.Original.Link.Name)
	}
	return err
}
