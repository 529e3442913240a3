// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
)

// This file prepares a VF for a claim. For example, the claim asks for VLAN 100 and a rate limit, and gets VF 3 of
// eth1. The VF's interface is up, and someone has left the VF in VLAN 20.
//
// Setup takes ownership of the VF, and prepare takes a snapshot of it, so that Free can restore VLAN 20 later. It
// reads the PF's "VF table", which "ip link show eth1" prints with one entry for each VF. It sets the VF's interface
// down, so that the host does not join VLAN 100, and writes the VLAN and the rate into the entry. If the claim asks
// for a driver such as vfio-pci, prepare binds that driver next. It then reads the entry again. If the PF has applied
// another rate that rounding does not explain, undoSetup restores the entry, and Setup fails.
//
// Setup can run again for a VF that is already prepared. If the VF was recreated in between, it is a new "incarnation"
// at the same PCI address, and adoptRecreated updates the snapshot.

// Setup implements [device.Extended]. It takes ownership of the VF on the node, and sets the requested VLAN or clears
// any existing one.
func (d *VFDevice) Setup(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	if err := d.Validate(cfg); err != nil {
		return nil, err
	}
	first, err := d.manager.owners.Take(d.ownerKey(), d.name())
	if err != nil {
		return nil, fmt.Errorf("set up VF %s: %w", d.Addr, err)
	}
	if first {
		err = d.checkAvailable()
	}
	var prepared *VFDevice
	if err == nil {
		prepared, err = d.manager.prepare(ctx, d, cfg, first)
	}
	if err != nil {
		if first {
			err = errors.Join(err, d.manager.owners.GiveUp(d.ownerKey()))
		}
		return nil, fmt.Errorf("set up VF %s: %w", d.Addr, err)
	}
	return prepared, nil
}

// settingsFor returns the VF table entry that the prepared VF needs. now is the VF's current entry.
func (d *VFDevice) settingsFor(cfg types.DeviceConfig, pf *physFn, now VFSettings) VFSettings {
	s := settingsFor(cfg)
	s.MAC = d.adminMAC(cfg, pf, now)
	return s
}

// prepare applies the whole configuration, including "no VLAN": the users of a leftover VLAN must not receive this
// pod's frames. Free restores the earlier state regardless of who set it, because an administrator's VLAN cannot be
// distinguished from one that an earlier agent left behind.
//
// The node is changed last, first the VF table and then the driver, so that a failure of an earlier step needs no undo.
// If a driver cannot be bound, Free cleans up. first is false if the VF is already prepared.
func (m *Manager) prepare(ctx context.Context, d *VFDevice, cfg types.DeviceConfig, first bool) (*VFDevice, error) {
	prepared, err := m.snapshot(ctx, d, cfg)
	if err != nil {
		return nil, err
	}
	vf, err := m.findUsable(prepared, prepared.unbinds())
	if err != nil {
		return nil, err
	}
	prepared = new(*prepared)
	prepared.checked = hostCheck{} // a repeated Setup runs its own check
	prepared, recreated, err := m.adoptRecreated(ctx, vf, prepared)
	if err != nil {
		return nil, err
	}

	settings, err := m.awaitEntry(ctx, vf)
	if err != nil {
		return nil, err
	}
	if cfg.Driver != "" {
		if err := m.binder().CheckMinor(vf.addr); err != nil {
			return nil, err
		}
	}
	if err := checkMACFree(vf, settings, cfg.MAC); err != nil {
		return nil, err
	}
	found, inTable := settings[vf.id]
	if recreated {
		prepared.Original.VF.MAC = found.MAC
		if prepared.MAC == "" {
			prepared.MAC = cmp.Or(found.MAC, prepared.Original.LentMAC)
			prepared.Original.Link.MAC = found.MAC
		}
		prepared.Original.ClearedMAC = prepared.Original.ClearedMAC && prepared.mayHaveFixedMAC()
		m.log.Warn("A VF was recreated while it was prepared; it keeps its new MAC address when it is released", "device", device.PCIName(vf.addr),
			"pf", vf.pf.ifName, "vf", vf.id, "mac", prepared.MAC, "before", d.MAC)
	}
	if prepared.hasHiddenProtocol(vf.pf) && !first && !recreated {
		found = found.withProtocolOf(cfg)
	}
	want := prepared.settingsFor(cfg, vf.pf, found)
	bind := m.mustBind(vf, prepared, cfg)
	mac := want.MAC
	if bind {
		want.MAC = "" // the address is set while the VF has no driver
	}
	err = m.whileDown(ctx, vf, !found.sameVLAN(want), func() error {
		if inTable {
			return m.changeAll(ctx, vf, found, want)
		}
		return m.changeWithoutTable(ctx, vf, want)
	})
	switch {
	case err != nil:
	case cfg.Driver != "":
		prepared, err = m.bindRequestedDriver(ctx, vf, prepared, cfg.Driver, mac)
	case bind:
		err = m.adoptAssignedMAC(ctx, vf, prepared)
	}
	if err == nil { // a rebind has recreated the RDMA device
		_, err = device.UniqueRDMADevice(m.rdmaNames, prepared.Addr, "", prepared.rdma, cfg)
	}
	if err != nil {
		return nil, err
	}
	back := found
	back.Rights = found.Rights.Of(want.Rights)
	if want.MAC == "" {
		back.MAC = "" // These steps have not changed it.
	}
	wasUp := prepared.Original.Link.Up && (first || recreated)
	undo := func(now VFSettings) error { return m.undoSetup(ctx, vf, now, back, wasUp) }
	prepared, err = m.withRates(ctx, vf, prepared, want, undo)
	if err != nil {
		return nil, err
	}
	prepared.HiddenVLANProtocol, err = m.hidesProtocol(ctx, vf, want)
	if err != nil {
		return nil, errors.Join(err, undo(want))
	}
	if !first && !recreated {
		return prepared, nil
	}
	if err := m.pinOrClearMAC(ctx, vf, prepared); err != nil {
		return nil, errors.Join(err, undo(want))
	}
	if nicdriver.ResetsVFs(vf.pf.driver) {
		// The reset is better spent here than in the attach, which also waits for it and reports a lasting one.
		_, _ = m.awaitEntry(ctx, vf)
	}
	return prepared, nil
}

// undoSetup restores the VF's entry after a late step of Setup has failed, even if the context has ended. The interface
// comes up only after that, so that the host does not join the claim's VLAN.
func (m *Manager) undoSetup(ctx context.Context, vf *virtFn, now, found VFSettings, wasUp bool) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	err := m.changeAll(ctx, vf, now, found)
	if err == nil && wasUp {
		err = m.setUp(ctx, vf.addr)
	}
	if err != nil {
		return device.NotUndone(err)
	}
	return nil
}

// whileDown runs the function change. If mustBeDown is true, it first sets the VF's interface down, for example so that
// the host does not talk to the claim's VLAN. The interface stays down unless the change fails and is undone.
func (m *Manager) whileDown(ctx context.Context, vf *virtFn, mustBeDown bool, change func() error) error {
	if !mustBeDown || vf.netdev == nil {
		return change()
	}
	l, err := m.hostLink(ctx, vf.addr)
	if err != nil || !l.Up { // if the interface just moved into its pod, the VLAN must still be set
		return change()
	}
	l.Up = false
	if err := m.kernel.Restore(l.index, l.State); err != nil {
		return err
	}
	err = change()
	if err == nil || device.IsNotUndone(err) {
		return err
	}
	return errors.Join(err, m.setUp(context.WithoutCancel(ctx), vf.addr))
}

// changeWithoutTable sets the VLAN on a PF that has no VF table, where the current VLAN is unknown.
func (m *Manager) changeWithoutTable(ctx context.Context, vf *virtFn, want VFSettings) error {
	switch {
	case !want.Rights.IsZero():
		return fmt.Errorf("vf: its PF %s has no VF table, so the agent cannot apply VF settings", vf.pf.addr)
	case vf.pf.infiniBand:
		return nil
	}
	err := m.change(ctx, vf, vlanSetting, VFSettings{}, want)
	if want.VLAN == 0 && errors.Is(err, unix.EOPNOTSUPP) {
		return nil // a driver that does not support VF VLANs has none to clear
	}
	return err
}

// withRates returns the device with the rates that the PF applied, which it may have rounded. If they differ from the
// requested rates by more than rounding, withRates undoes all changes and fails.
func (m *Manager) withRates(
	ctx context.Context, vf *virtFn, prepared *VFDevice, want VFSettings, undo func(now VFSettings) error,
) (*VFDevice, error) {
	d := *prepared
	d.Rates = nil
	if want.Rights.MinTxRate == nil && want.Rights.MaxTxRate == nil {
		return &d, nil
	}
	settings, err := m.awaitEntry(ctx, vf)
	now := settings[vf.id]
	if err != nil {
		return nil, errors.Join(err, undo(want))
	}
	if sameRates(now, want) {
		return &d, nil
	}
	d.Rates = &Rates{MinTx: ptr.Deref(now.Rights.MinTxRate, 0), MaxTx: ptr.Deref(now.Rights.MaxTxRate, 0)}
	if !sameRates(now, d.expected(want)) {
		err := fmt.Errorf("set %s of VF %d on PF %s: the PF set it to %s", describeRates(want), vf.id, vf.pf.ifName, describeRates(now))
		return nil, errors.Join(err, undo(now))
	}
	if prepared.Rates == nil || *prepared.Rates != *d.Rates {
		m.log.Info("The PF rounded a VF's rate limits, so they differ from its network's", "device", d.name(),
			"pf", vf.pf.ifName, "vf", vf.id, "wanted", describeRates(want), "has", describeRates(now))
	}
	return &d, nil
}

// findUsable reads the VF and checks that it can be prepared now. A VF without a driver is usable if the agent is in
// the middle of changing its driver.
func (m *Manager) findUsable(d *VFDevice, rebound bool) (*virtFn, error) {
	vf, err := m.sysfs.virtFnOf(d)
	if err != nil {
		return nil, err
	}
	if fault := vf.unusable(); fault.Cause != "" && !(rebound && vf.driver == "" && vf.pf.reachable()) {
		return nil, errors.New(fault.Message)
	}
	if vf.netdev != nil && !d.checked.covers(vf.netdev) {
		if err := m.refuseNodeInterface(vf, d); err != nil {
			return nil, err
		}
	}
	return vf, nil
}

// adoptRecreated updates the snapshot of a prepared device whose VF was recreated, and reports whether the VF was
// recreated. VFs are recreated when their number changes or the PF's driver restarts. The new VF keeps its own MAC
// address; its name and other state are restored from the old VF at this PCI address. If the interface is already in a
// pod, the caller takes the address from the VF table instead, so that an unreadable interface does not keep the VF out
// of its VLAN.
func (m *Manager) adoptRecreated(ctx context.Context, vf *virtFn, d *VFDevice,
) (prepared *VFDevice, recreated bool, err error) {
	now, err := m.sysfs.incarnation(vf.addr)
	if err != nil || !d.predates(now) {
		return d, false, err
	}
	another := *d
	original := *d.Original
	original.Incarnation = now
	original.Link.MAC = ""
	original.Settings = nil
	if vf.netdev != nil {
		l, err := m.hostLink(ctx, vf.addr)
		if err != nil {
			return nil, false, err
		}
		original.Link.MAC = l.MAC
		original.Settings, err = m.kernel.Settings(l.index)
		if err != nil {
			return nil, false, err
		}
	}
	if d.onlyPinsMAC() {
		original.AssignedMAC = original.Link.MAC
	}
	another.IOMMUGroup, err = m.binder().Group(vf.addr)
	if err != nil {
		return nil, false, err
	}
	another.Original = &original
	another.MAC = original.Link.MAC
	return &another, true, nil
}

// predates reports whether the device was prepared for an earlier incarnation of the VF than the current one.
func (d *VFDevice) predates(now string) bool {
	return d.Original.Incarnation != "" && now != d.Original.Incarnation
}

// wasRecreated reports whether the VF is known to have been recreated since the device was prepared.
func (d *VFDevice) wasRecreated() bool {
	now, err := d.manager.sysfs.incarnation(d.Addr)
	return err == nil && d.predates(now)
}
