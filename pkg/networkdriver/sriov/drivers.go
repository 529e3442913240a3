// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
	"github.com/cilium/networkdriver/pkg/nic/vfio"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Drivers tracks the driver changes of the node's VFs. Successive managers must share one.
type Drivers struct {
	// own is for managers that share no such state with other kinds of device.
	own       vfio.NodeState
	originals vfio.Originals[VFDevice]
	// leftovers takes the tuning that a release could not restore. It may be nil.
	leftovers *tuning.Leftovers
}

func (m *Manager) binder() vfio.Binder {
	return vfio.Binder{NodeState: cmp.Or(m.bindings, &m.drivers.own), Bus: m.sysfs.bus(), Log: m.log, Noun: "VF"}
}

// checkCanBind returns why vfio-pci cannot or must not be bound to the VF. It changes nothing.
func (m *Manager) checkCanBind(vf *virtFn, allowedOverride string) error {
	if err := m.binder().CheckUsable(vf.addr); err != nil {
		return fmt.Errorf("driver: %w", err)
	}
	if vf.driver == v2alpha1.DriverVFIO {
		return nil
	}
	_, err := m.binder().CheckOverride(vf.addr, allowedOverride)
	return err
}

// mustBind reports whether Setup has to bind a driver: either the requested driver, or the VF's current driver again,
// so that the VF adopts [Original.AssignedMAC].
func (m *Manager) mustBind(vf *virtFn, d *VFDevice, cfg types.DeviceConfig) bool {
	switch {
	case cfg.Driver != "":
		return vf.driver != cfg.Driver
	case !d.unbinds():
		return false
	case vf.netdev == nil: // the VF has a driver, so its interface is in the pod
		return vf.driver == ""
	}
	return vf.netdev.mac != d.Original.AssignedMAC || (cfg.RDMA && m.sysfs.lacksNodeGUID(vf.addr))
}

// unbindFor unbinds the VF's driver, and gives the VF the MAC address for the driver that is bound next. mac may be
// empty.
func (m *Manager) unbindFor(ctx context.Context, vf *virtFn, d *VFDevice, driver, mac string) error {
	m.drivers.originals.Keep(d.Addr, d)
	if err := m.binder().UnbindFor(ctx, d.Addr, driver); err != nil || mac == "" {
		return err
	}
	return m.pinAdminMAC(ctx, vf, mac)
}

func (m *Manager) bind(ctx context.Context, addr, driver string) error {
	return m.binder().Changes.Do(ctx, addr, func() error { return m.sysfs.bus().Bind(addr, driver) })
}

// adoptAssignedMAC rebinds the VF's own driver with [Original.AssignedMAC], and gives the new interface the settings of
// the old one.
func (m *Manager) adoptAssignedMAC(ctx context.Context, vf *virtFn, d *VFDevice) error {
	if err := m.unbindFor(ctx, vf, d, d.Driver, d.Original.AssignedMAC); err != nil {
		return err
	}
	if err := m.bind(ctx, d.Addr, d.Driver); err != nil {
		return err
	}
	if err := m.awaitInterface(ctx, d); err != nil {
		return err
	}
	l, err := m.hostLink(ctx, d.Addr)
	if err != nil {
		return err
	}
	err = m.kernel.Restore(l.index, device.IdleState(d))
	required, tuned := d.Original.Settings.SplitTuning()
	if err := errors.Join(err, m.kernel.RestoreSettings(l.index, required)); err != nil {
		return err
	}
	if err := m.kernel.RestoreSettings(l.index, tuned); err != nil {
		m.log.Warn("A VF goes to its pod without the host's tuning", "device", d.name(), "error", err)
	}
	return nil
}

// bindRequestedDriver binds the requested userspace driver to the prepared VF, which is already in its VLAN. It returns
// the device with the minor number of its VFIO group.
func (m *Manager) bindRequestedDriver(ctx context.Context, vf *virtFn, d *VFDevice, driver, mac string,
) (*VFDevice, error) {
	if vf.driver != driver {
		if !d.Original.Rebound {
			return nil, problem.Errorf("driver: the VF had %s bound to it and now has %s",
				driver, cmp.Or(vf.driver, "none")).
				Fix("bind %s again", driver)
		}
		if err := m.checkCanBind(vf, driver); err != nil {
			return nil, err
		}
		if err := m.unbindFor(ctx, vf, d, driver, mac); err != nil {
			return nil, err
		}
	}
	minors, err := m.binder().Bind(ctx, d.Addr, d.Driver, d.Original.Minors)
	if err != nil {
		return nil, err
	}
	updated := *d
	original := *d.Original
	updated.Original = &original
	original.Minors = minors
	return &updated, nil
}

// hasLostDriver reports whether a prepared VF's pod has unbound its kernel driver. A recreated VF has the driver that
// the node has chosen for it.
func (d *VFDevice) hasLostDriver() bool {
	return d.hasLink() && !nic.IsUserspaceDriver(d.Driver) && d.manager.binder().HasLost(d.Addr, d.Driver) &&
		!d.wasRecreated()
}

// restoreDriver binds the original driver again, waits for its interface, and returns the device with that interface.
// It returns d itself if the original driver was never unbound. The administrative MAC address is restored while no
// driver is bound, because a running driver would not notice the change. For releasing, see
// [VFDevice.leaveVLANUnbound].
func (d *VFDevice) restoreDriver(ctx context.Context, releasing *types.DeviceConfig) (*VFDevice, error) {
	d.manager.binder().DropMinors(d.Addr) // the claim's containers have exited
	if d.Original == nil || (!d.unbinds() && !d.hasLostDriver()) {
		return d, nil
	}
	restored := *d
	original := *d.Original
	restored.Original = &original
	original.Rebound = false
	original.AssignedMAC = ""
	if err := d.manager.bindOriginalDriver(ctx, d, releasing); err != nil {
		return nil, fmt.Errorf("bind the driver %s back to VF %s: %w", d.Driver, d.Addr, err)
	}
	return &restored, nil
}

func (m *Manager) bindOriginalDriver(ctx context.Context, d *VFDevice, releasing *types.DeviceConfig) error {
	var vf *virtFn
	// An earlier attempt may still wait for a process that can change the VF's MAC address.
	err := m.binder().Changes.Do(ctx, d.Addr, func() (err error) {
		vf, err = m.sysfs.virtFnOf(d)
		return err
	})
	switch {
	case errors.Is(err, errGone), errors.Is(err, errNotVF):
		return m.sysfs.checkSysfsMounted(d.Addr)
	case err != nil:
		return err
	}
	mac, macChanged, err := m.macBeforeRebind(ctx, vf, d)
	if err != nil {
		return err
	}
	var whileUnbound func(isSilent bool) error // If it is nil, a VF that has its driver already keeps its interface.
	if macChanged || vf.driver != d.Driver {
		whileUnbound = func(isSilent bool) error {
			if isSilent {
				d.leaveVLANUnbound(ctx, releasing)
			}
			if !macChanged {
				return nil
			}
			return m.setAdminMAC(ctx, vf, mac)
		}
	}
	m.drivers.originals.Keep(d.Addr, d)
	if err := m.binder().Restore(ctx, d.Addr, d.Driver, whileUnbound); err != nil {
		return err
	}
	return m.awaitInterface(ctx, d)
}

// awaitInterface waits for the driver to create the interface, if the VF originally had one.
func (m *Manager) awaitInterface(ctx context.Context, d *VFDevice) error {
	if d.Original.Link.Name == "" {
		return nil
	}
	exists := func() (bool, error) {
		dev, err := m.sysfs.netdev(d.Addr)
		return dev != nil, err
	}
	return driverbind.AwaitInterface(ctx, d.Driver, exists, d.Original.Link.Name, func() (string, error) {
		l, err := m.hostLink(ctx, d.Addr)
		return l.Name, err
	})
}
