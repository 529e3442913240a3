// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"

	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
)

// The administrative MAC address is the address in a VF's entry in the VF table. A VF's driver reads the address when
// the driver is bound, so the agent changes the address while the VF has no driver. The exceptions are the spoof check
// and the pin (macfilters.go), for which the entry only has to match the address that the interface already has.

// pinOrClearMAC pins the address of a VF or clears its entry, if its claim needs that. The interface goes down first,
// because an open one would ask for its address after the reset that follows, and the PF would copy it.
func (m *Manager) pinOrClearMAC(ctx context.Context, vf *virtFn, d *VFDevice) error {
	if vf.netdev == nil || (!d.onlyPinsMAC() && !d.Original.ClearedMAC) {
		return nil
	}
	return m.whileDown(ctx, vf, true, func() (err error) {
		if d.Original.ClearedMAC {
			err = m.clearAdminMAC(ctx, vf, d)
		} else {
			err = m.pinAdminMAC(ctx, vf, d.Original.AssignedMAC)
		}
		if err == nil {
			return nil
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		if undo := m.restoreAdminMAC(ctx, vf, d, types.DeviceConfig{}, ""); undo != nil {
			return device.NotUndone(errors.Join(err, undo))
		}
		return err
	})
}

// macToAssign returns the value for [Original.AssignedMAC] of a device whose interface has just been read. found is the
// VF's entry.
func (m *Manager) macToAssign(vf *virtFn, d *VFDevice, cfg types.DeviceConfig, found VFSettings) string {
	switch {
	case cfg.RDMA && !vf.pf.infiniBand && m.sysfs.lacksNodeGUID(vf.addr):
		// mlx5 derives the node GUID, without which rdma_cm finds no device, from the administrative MAC address.
		return cmp.Or(cfg.MAC, d.Original.Link.MAC)
	case needsPin(vf, d, cfg, found):
		return cmp.Or(cfg.MAC, d.Original.Link.MAC)
	case cfg.MACIsDerived && cfg.Driver == "" &&
		(vf.pf.mirrorsMAC() || (found.MAC == "" && !checksSpoofing(cfg, found))):
		// The interface can take the address when the interface enters the pod. An administrative address would
		// cost a driver rebind.
		return ""
	}
	return cfg.MAC
}

// checksSpoofing reports whether the spoof check is on while the claim has the VF.
func checksSpoofing(cfg types.DeviceConfig, now VFSettings) bool {
	return ptr.Deref(cmp.Or(cfg.Rights().SpoofCheck, now.Rights.SpoofCheck), false)
}

// adminMAC returns the administrative MAC address that the prepared VF needs, or "" if it needs none. now is the VF's
// current entry.
func (d *VFDevice) adminMAC(cfg types.DeviceConfig, pf *physFn, now VFSettings) string {
	switch was := d.Original; {
	case pf.infiniBand:
		return ""
	case d.onlyPinsMAC(): // A repair would reset the VF under its pod.
		return ""
	case was.AssignedMAC != "":
		return was.AssignedMAC
	case was.Rebound: // a userspace driver gets the address that the interface had
		return was.Link.MAC
	case cfg.Driver != "":
		return cmp.Or(was.VF.MAC, was.LentMAC)
	case checksSpoofing(cfg, now) && !pf.mirrorsMAC():
		// The spoof check compares frames with the entry, even if the entry is empty (esw_acl_ingress_lgcy_setup).
		return was.Link.MAC
	}
	return ""
}

func (pf *physFn) mirrorsMAC() bool { return nicdriver.MirrorsVFAddress(pf.driver) }

// setAdminMAC sets the administrative MAC address, or clears it if mac is empty.
func (m *Manager) setAdminMAC(ctx context.Context, vf *virtFn, mac string) error {
	return m.change(ctx, vf, macSetting, VFSettings{}, VFSettings{MAC: mac})
}

// pinAdminMAC sets the administrative MAC address, so that an untrusted VF cannot change it. The VF must have no
// driver, or an interface with that address.
func (m *Manager) pinAdminMAC(ctx context.Context, vf *virtFn, mac string) error {
	table, err := m.awaitEntry(ctx, vf)
	if err != nil || table == nil {
		return err
	}
	if table[vf.id].MAC == mac {
		if !vf.pf.mirrorsMAC() {
			return nil
		}
		if nicdriver.IgnoresSameVFAddress(vf.pf.driver) { // The entry may be only a copy.
			if err := m.setAdminMAC(ctx, vf, ""); err != nil {
				return err
			}
		}
	}
	return m.setAdminMAC(ctx, vf, mac)
}

// macBeforeRebind returns the administrative MAC address to restore before the original driver is bound again. changed
// is false if the entry needs no change. A recreated VF keeps its new address.
func (m *Manager) macBeforeRebind(ctx context.Context, vf *virtFn, d *VFDevice) (mac string, changed bool, err error) {
	if vf.pf.ifName == "" || d.wasRecreated() {
		return "", false, nil
	}
	table, err := m.awaitEntry(ctx, vf)
	if err != nil || table == nil {
		return "", false, err
	}
	was := d.Original
	return was.VF.MAC, table[vf.id].MAC != was.VF.MAC, nil
}

// restoreAdminMAC restores the administrative MAC address of a VF whose interface is already restored. now is the
// address in its entry. If the PF mirrors the interface's address, an entry that is empty or is a copy of that address
// stays unchanged, because setting an address would stop the VF from choosing its own. That does not hold for an
// address that may have been fixed, unless a CNI plugin is in charge of it.
func (m *Manager) restoreAdminMAC(
	ctx context.Context, vf *virtFn, d *VFDevice, cfg types.DeviceConfig, now string,
) error {
	was := d.Original
	switch {
	case was.ClearedMAC:
		return m.pinAdminMAC(ctx, vf, was.VF.MAC)
	case d.onlyPinsMAC():
		return m.unpinMAC(ctx, vf, d)
	case now == was.VF.MAC:
		return nil
	case vf.pf.mirrorsMAC() && (now == "" || now == was.Link.MAC) && (cfg.AllocateOnly || !d.mayHaveFixedMAC()):
		return nil
	}
	err := m.setAdminMAC(ctx, vf, was.VF.MAC)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EINVAL) {
		m.log.Warn("The PF's driver refuses to restore a VF's MAC address", "device", vf.name(), "pf", vf.pf.ifName,
			"vf", vf.id, "mac", now, "restored", was.VF.MAC, "error", err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("restore its MAC address: %w", err)
	}
	return nil
}

// randomMAC returns a locally administered unicast address.
func randomMAC() string {
	mac := net.HardwareAddr{0x02, 0, 0, 0, 0, 0}
	_, _ = rand.Read(mac[1:])
	return mac.String()
}
