// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// A network manager sets up each VF that appears on the host and runs DHCP on it. A VF therefore leaves its claim's VLAN
// before it returns, and the release cleans up after a VF that has returned in that VLAN.

// changesVLAN reports whether the claim puts the VF into another VLAN than it had.
func (d *VFDevice) changesVLAN(cfg types.DeviceConfig) bool {
	return !cfg.AllocateOnly && !d.infiniBand && d.Original != nil && !settingsFor(cfg).sameVLAN(d.Original.VF)
}

// LeaveVLAN restores the VLAN of a prepared VF, and does nothing for other devices. [VFDevice.Setup] applies the
// claim's VLAN again. silence must set the interface down, so that no frame of the pod leaves in the restored VLAN.
func LeaveVLAN(ctx context.Context, dev types.Device, cfg types.DeviceConfig, silence func() error) error {
	d, ok := dev.(*VFDevice)
	if !ok || !d.hasLink() || !d.changesVLAN(cfg) {
		return nil
	}
	_, err := d.manager.restoreVLAN(ctx, d, cfg, silence)
	return err
}

// leaveVLANUnbound restores the VLAN of a VF that has no driver and so cannot send, which keeps its next interface out of
// the VLAN of the configuration that is being released. It does nothing if releasing is nil. A failure is only logged,
// because the VF needs its driver, and the release tries again and cleans up.
func (d *VFDevice) leaveVLANUnbound(ctx context.Context, releasing *types.DeviceConfig) {
	if releasing == nil || !d.changesVLAN(*releasing) {
		return
	}
	if _, err := d.manager.restoreVLAN(ctx, d, *releasing, func() error { return nil }); err != nil {
		d.manager.log.Warn("A VF gets its driver back in its claim's VLAN", "device", d.name(), "error", err)
	}
}

// restoreVLAN calls before and then restores the VLAN, unless the VF has it already. It changes nothing on a PF without
// a VF table, because the next attach could not see that it has to apply the claim's VLAN.
func (m *Manager) restoreVLAN(ctx context.Context, d *VFDevice, cfg types.DeviceConfig, before func() error,
) (changed bool, _ error) {
	vf, err := m.sysfs.virtFnOf(d)
	if err != nil || !vf.pf.reachable() {
		return false, err
	}
	settings, err := m.awaitEntry(ctx, vf)
	now, inTable := settings[vf.id]
	if d.hasHiddenProtocol(vf.pf) {
		now = now.withProtocolOf(cfg)
	}
	if err != nil || !inTable || now.sameVLAN(d.Original.VF) {
		return false, err
	}
	if err := before(); err != nil {
		return false, err
	}
	return true, m.change(ctx, vf, vlanSetting, now, d.Original.VF)
}

// isIdle reports whether a VF waits on the host as [LeaveVLAN] has left it.
func (m *Manager) isIdle(d *VFDevice, table *vfTable) bool {
	dev, _ := m.sysfs.netdev(d.Addr)
	return dev != nil && d.hasLink() && table.settings[d.VFID].sameVLAN(d.Original.VF) && !d.wasRecreated()
}

// isLearned reports whether an address comes from DHCP or a router advertisement, whose prefix may never expire.
func isLearned(a nic.Address) bool {
	return a.Valid != nic.Forever || a.Flags&unix.IFA_F_MANAGETEMPADDR != 0
}

// isConfigured reports whether an address is static, and not the kernel's link-local one.
func isConfigured(a nic.Address) bool { return !isLearned(a) && a.Scope != unix.RT_SCOPE_LINK }

// withoutLearned keeps the release from restoring what the host had learned in the claim's VLAN before a driver rebind.
func (d *VFDevice) withoutLearned() *VFDevice {
	next := *d
	original := *d.Original
	original.Addresses = nic.Addressing{}
	next.Original = &original
	return &next
}

// removeHostFromVLAN removes what the host may have learned in the claim's VLAN. The agent leaves the interface down, so
// one that is up or has a lease was configured by someone else.
func (m *Manager) removeHostFromVLAN(ctx context.Context, d *VFDevice, cfg types.DeviceConfig,
) (replugged bool, _ error) {
	if dev, _ := m.sysfs.netdev(d.Addr); dev == nil {
		return false, nil
	}
	l, err := m.hostLink(ctx, d.Addr)
	if err != nil {
		return false, err
	}
	own, err := m.kernel.Addressing(l.index)
	hasLease := slices.ContainsFunc(own.Addresses, isLearned)
	if err != nil || (!l.Up && !hasLease) {
		return false, err
	}
	view, err := m.hostNetwork()
	if err != nil || view.Configured(l.index) != "" {
		return false, err
	}
	// An interface that goes down loses its routes, so only addresses are left for the next attempt to find.
	l.Up = false
	wasInVLAN, err := m.restoreVLAN(ctx, d, cfg, func() error { return m.kernel.Restore(l.index, l.State) })
	if err != nil || (!wasInVLAN && !hasLease) {
		return false, err
	}
	m.log.Info("Removing what the node has learned on a released VF", "device", d.name(), "interface", l.Name)
	if err := m.kernel.Replug(l.index); err != nil {
		return false, fmt.Errorf("remove what the node has learned on %s: %w", l.Name, err)
	}
	l, err = m.hostLink(ctx, d.Addr)
	if err != nil || wasInVLAN { // A lease without an end looks like a static address.
		return true, err
	}
	own.Addresses = slices.DeleteFunc(own.Addresses, func(a nic.Address) bool { return !isConfigured(a) })
	return true, m.kernel.RestoreAddresses(l.index, own)
}
