// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"errors"
	"fmt"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Free implements [device.Extended]. The caller guarantees that the VF still belongs to the claim.
func (d *VFDevice) Free(ctx context.Context, cfg types.DeviceConfig) error {
	return d.freeWith(ctx, cfg, nil)
}

func (d *VFDevice) freeWith(ctx context.Context, cfg types.DeviceConfig, restoreLink device.RestoreLink) error {
	restored, err := d.restoreDriver(ctx, &cfg)
	// An earlier attempt may have bound the driver, and then failed.
	isNewLink := restored != d || (d.hasLink() && d.manager.drivers.originals.Of(d.Addr) != nil)
	if err == nil && isNewLink && restoreLink != nil {
		err = restoreLink(restored)
	}
	if err != nil {
		return err
	}
	cfg.KeepsSettings = cfg.KeepsSettings && !isNewLink
	return restored.restoreState(ctx, cfg)
}

// restoreState restores the interface's settings and the VF table entry, and gives up ownership of the VF. The original
// driver must already be bound.
func (d *VFDevice) restoreState(ctx context.Context, cfg types.DeviceConfig) error {
	if d.Original == nil {
		return nil
	}
	required, tuned := device.SettingsToRestore(d.Original.Settings, cfg).SplitTuning()
	var err error
	if d.changesVLAN(cfg) { // Revoke would take an address from that VLAN for the node's own.
		d = d.withoutLearned()
		_, err = d.manager.removeHostFromVLAN(ctx, d, cfg)
	}
	if err == nil && cfg.Driver != "" && cfg.Driver == d.Driver {
		d.manager.drivers.originals.Keep(d.Addr, d)
		err = d.manager.binder().Revoke(ctx, d.Addr, d.Original.NoOverride, d.manager.hostNetwork)
	}
	if err == nil {
		err = errors.Join(d.manager.restoreInterface(ctx, d, required), d.manager.restorePFSettings(ctx, d, cfg))
	}
	if err == nil && d.changesVLAN(cfg) { // A manager may have got a lease just before the VF left the VLAN.
		var replugged bool
		replugged, err = d.manager.removeHostFromVLAN(ctx, d, cfg)
		if err == nil && replugged { // A replug resets sysctls.
			err = d.manager.restoreInterface(ctx, d, required)
		}
	}
	if err == nil && d.Original.Link.Up {
		err = d.manager.setUp(ctx, d.Addr)
	}
	if err == nil {
		_, err = device.UniqueRDMADevice(d.manager.rdmaNames, d.Addr, "", d.rdma, cfg)
	}
	if err == nil {
		err = d.Info().RestoreTrafficClass(cfg, d.Original.TrafficClass)
	}
	if err == nil {
		err = d.manager.restoreTuning(ctx, d, tuned)
	}
	if err == nil {
		err = d.manager.owners.GiveUp(d.ownerKey())
	}
	if err != nil {
		return fmt.Errorf("free VF %s: %w", d.Addr, err)
	}
	d.manager.drivers.originals.Forget(d.Addr)
	d.manager.binder().DropMinors(d.Addr) // the VF's journal entry may have been decoded again in the meantime
	return nil
}

func (m *Manager) hostNetwork() (*hostnet.View, error) {
	nodeIPs, _ := m.nodeIPs()
	return m.kernel.HostNetwork(nodeIPs)
}

// setUp brings the VF's interface up, if the VF has one on the host.
func (m *Manager) setUp(ctx context.Context, addr string) error {
	dev, err := m.sysfs.netdev(addr)
	if dev == nil || err != nil {
		return err
	}
	l, err := m.hostLink(ctx, addr)
	if err != nil {
		return err
	}
	if err := nicdriver.Retry(ctx, func() error { return m.kernel.SetUp(l.index) }); err != nil {
		return fmt.Errorf("set its interface %s up: %w", l.Name, err)
	}
	return nil
}

// restoreInterface restores the given ethtool settings and the addresses of the VF's interface on the host.
func (m *Manager) restoreInterface(ctx context.Context, d *VFDevice, settings nic.Settings) error {
	if d.Original.Settings == nil && len(d.Original.Addresses.Addresses) == 0 {
		if d.Original.Link.Name != "" {
			m.log.Warn("A VF keeps the ethtool settings of a pod because its original settings are unknown; rebind the VF's driver to reset them",
				"device", d.name())
		}
		return nil
	}
	l, err := m.ownLink(ctx, d)
	if l == nil || err != nil {
		return err
	}
	if own := d.Original.Addresses; len(own.Addresses) > 0 {
		err = m.kernel.RestoreAddresses(l.index, own)
	}
	if d.Original.ignoresRouters {
		err = errors.Join(err, m.sysctls.ignoreRouters(l.Name))
	}
	return errors.Join(err, m.kernel.RestoreSettings(l.index, settings))
}

// ownLink returns a prepared VF's interface, or nil if that is not on the host or the VF was recreated.
func (m *Manager) ownLink(ctx context.Context, d *VFDevice) (*link, error) {
	dev, err := m.sysfs.netdev(d.Addr)
	switch {
	case errors.Is(err, errGone), err == nil && dev == nil:
		return nil, nil
	case err != nil:
		return nil, err
	}
	if now, err := m.sysfs.incarnation(d.Addr); err != nil || d.predates(now) {
		return nil, err
	}
	l, err := m.hostLink(ctx, d.Addr)
	return &l, err
}

// restorePFSettings restores the VF's entry in the VF table. A VF that is gone has no entry left, but a VF whose PF is
// only unreachable still has one. The original VLAN is restored even if someone else changed the VLAN during the claim.
func (m *Manager) restorePFSettings(ctx context.Context, d *VFDevice, cfg types.DeviceConfig) error {
	log := m.log.With("device", d.name())
	vf, err := m.sysfs.virtFnOf(d)
	switch {
	case errors.Is(err, errGone), errors.Is(err, errNotVF):
		if err := m.sysfs.checkSysfsMounted(d.Addr); err != nil {
			return err
		}
		log.Warn("The VF no longer exists, so there is nothing to restore", "pf", d.PFName)
		return nil
	case err != nil:
		return err
	case !vf.pf.reachable():
		return m.releaseWithoutPF(vf, d, cfg)
	}

	settings, err := m.awaitEntry(ctx, vf)
	if err != nil {
		return err
	}
	log = log.With("pf", vf.pf.ifName, "vf", vf.id)
	now, inTable := settings[vf.id]
	now = now.withProtocolOf(cfg) // An interrupted Setup has not recorded whether the PF hides it.
	was := d.Original.before(cfg)
	if !inTable {
		// Without a VF table, assume that only the claim changed the VF.
		now = settingsFor(cfg)
	}
	if !now.sameVLAN(was) && now.VLAN != cfg.VLAN() {
		log.Warn("A VF's VLAN was changed while a claim had it", "vlan", now.VLAN, "claimVLAN", cfg.VLAN(), "restored", was.VLAN)
	}
	for _, s := range differences(now, was) {
		if err := m.change(ctx, vf, s, now, was); err != nil {
			return err
		}
	}
	crashpoint.Here(crashpoint.FreeVLAN)
	if !inTable || d.wasRecreated() {
		return nil // a new VF keeps its own MAC address
	}
	return m.restoreAdminMAC(ctx, vf, d, cfg, now.MAC)
}

// releaseWithoutPF handles a PF that has no interface on the host. If the PF has no kernel driver, its VF table is
// gone. Otherwise, someone has moved the interface, and the VF is still in the claim's VLAN.
func (m *Manager) releaseWithoutPF(vf *virtFn, d *VFDevice, cfg types.DeviceConfig) error {
	was := d.Original.before(cfg)
	if vf.pf.driver == "" || nic.IsUserspaceDriver(vf.pf.driver) || len(differences(settingsFor(cfg), was)) == 0 {
		m.log.Warn("The VF's PF no longer exists, so there is nothing to restore", "device", d.name(), "pf", d.PFName)
		return nil
	}
	return problem.Errorf("its physical function %s has no interface in the host's network namespace, so the VF's "+
		"settings cannot be restored", vf.pf.addr).
		Fix("bring %s back", d.PFName)
}
