// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"errors"
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// vfTable is the result of reading a PF's VF table.
type vfTable struct {
	pf       *physFn
	settings map[int]VFSettings
	err      error
}

// Check implements [device.Manager]. It reads each PF's VF table once and without the PF's lock, so that it never
// waits. Setup checks again before it repairs anything.
func (m *Manager) Check(ctx context.Context, devices []types.Prepared) []error {
	errs := make([]error, len(devices))
	tables := map[string]*vfTable{}
	for i, p := range devices {
		d, ok := p.Device.(*VFDevice)
		switch {
		case !ok || d.Original == nil:
		case ctx.Err() != nil:
			errs[i] = ctx.Err()
		default:
			errs[i] = m.check(d, p.Config, tables)
		}
	}
	return errs
}

// check checks one VF. It caches the VF tables in tables, by the PF's PCI address.
func (m *Manager) check(d *VFDevice, cfg types.DeviceConfig, tables map[string]*vfTable) error {
	pf, err := m.sysfs.linkBase(d.Addr, "physfn")
	if err != nil {
		return err
	}
	if pf == "" {
		return errGone
	}
	if vf, err := m.sysfs.linkBase(pf, fmt.Sprint("virtfn", d.VFID)); err != nil || vf != d.Addr {
		return errors.Join(err, fmt.Errorf("it is not VF %d of PF %s any more", d.VFID, pf))
	}
	if tables[pf] == nil {
		tables[pf] = m.tableOf(pf)
	}
	if err := tables[pf].checkEntry(d, cfg); err != nil {
		if _, wrongVLAN := errors.AsType[types.WrongVLANError](err); wrongVLAN && m.isIdle(d, tables[pf]) {
			return device.IdleDrift{Cause: err}
		}
		return err
	}
	switch now, err := m.sysfs.incarnation(d.Addr); {
	case err != nil:
		return err
	case d.predates(now):
		return errors.New("the VF was recreated")
	case cfg.RDMA && !d.rdma.Soft: // the RDMA module can be unloaded while the interface stays
		_, err := d.Exposure(cfg)
		return err
	case cfg.Driver == "":
		return nil
	}
	return m.binder().CheckBound(d.Addr)
}

// checkEntry compares the VF's entry with the configuration.
func (t *vfTable) checkEntry(d *VFDevice, cfg types.DeviceConfig) error {
	switch {
	case t.err != nil || t.settings == nil: // without a VF table, there is nothing to compare
		return t.err
	case inReset(t.settings, d.VFID): // the VLAN is unknown; Setup waits for the entry
		return errInReset
	}
	now := t.settings[d.VFID]
	if d.hasHiddenProtocol(t.pf) {
		now = now.withProtocolOf(cfg)
	}
	want := d.expected(d.settingsFor(cfg, t.pf, now))
	if trust := want.Rights.Trust; trust != nil && *trust && t.pf.mirrorsMAC() {
		want.MAC = "" // a trusted VF may change its MAC address
	}
	differ := differences(now, want)
	if len(differ) == 0 {
		return nil
	}
	reason := fmt.Sprintf("the PF has it with %s instead of %s", differ[0].describe(now), differ[0].describe(want))
	if now.VLAN == want.VLAN && now.VLANProto == want.VLANProto {
		return errors.New(reason)
	}
	return types.WrongVLANError{Reason: reason}
}

func (m *Manager) tableOf(pfAddr string) *vfTable {
	pf, err := m.sysfs.physFn(pfAddr)
	if err == nil && !pf.reachable() {
		err = errors.New("it has no interface in the host's network namespace")
	}
	if err != nil {
		return &vfTable{err: fmt.Errorf("read the VFs of PF %s: %w", pfAddr, err)}
	}
	settings, err := m.readVFTable(pf)
	return &vfTable{pf, settings, err}
}
