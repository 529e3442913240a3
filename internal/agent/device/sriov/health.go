// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// port is the state of a PF that affects all of its VFs.
type port struct {
	addr, name string
	// fault is the health condition that all of the PF's VFs share, or nil.
	fault *types.Fault
	// vfs is the PF's VF table.
	vfs map[int]VFSettings
	// twice holds the MAC addresses that more than one function has.
	twice map[string]bool
}

// Examine implements [device.Manager]. It queries each PF once. It rereads a PF's VF table only if fresh is true,
// because that can involve the card's firmware.
func (m *Manager) Examine(ctx context.Context, devices []types.Prepared, fresh bool) ([][]types.Fault, []error) {
	faults, errs := make([][]types.Fault, len(devices)), make([]error, len(devices))
	ports, pfErrors := map[string]*port{}, map[string]error{} // by PF name
	bound := bindings{sysfs: m.sysfs, byDriver: map[string]map[string]bool{}}
	for i, p := range devices {
		d, ok := device.As[*Device](device.From(p.Device))
		if !ok {
			continue
		}
		if errs[i] = cmp.Or(ctx.Err(), pfErrors[d.PFName]); errs[i] != nil {
			continue
		}
		pf := ports[d.PFName]
		if pf == nil {
			var err error
			if pf, err = m.examinePort(d, fresh); errors.Is(err, errGone) {
				// The next scan reports the missing VF. Another VF of the PF may still exist.
				continue
			} else if err != nil {
				errs[i], pfErrors[d.PFName] = err, err
				continue
			}
			ports[d.PFName] = pf
		}
		if pf.fault != nil {
			faults[i] = append(faults[i], *pf.fault)
		}
		faults[i] = append(faults[i], vfTableFaults(d, p.Config, pf)...)
		var driver *types.Fault
		if driver, errs[i] = bound.fault(d, p.Config); driver != nil {
			faults[i] = append(faults[i], *driver)
		}
	}
	return faults, errs
}

// examinePort reads the state of a VF's PF.
func (m *Manager) examinePort(d *Device, fresh bool) (*port, error) {
	addr, err := m.sysfs.linkBase(d.Addr, "physfn")
	if err != nil {
		return nil, err
	}
	if addr == "" {
		return nil, errGone
	}
	pf := &port{addr: addr, name: d.PFName}
	dev, err := m.sysfs.netdev(addr)
	if err != nil {
		return nil, fmt.Errorf("look for the interface of PF %s: %w", addr, err)
	}
	if dev == nil {
		fault := noInterface(addr)
		pf.fault = &fault
		return pf, nil
	}
	pf.name = dev.name
	state, err := m.kernel.PortState(dev.index)
	if err != nil {
		return nil, fmt.Errorf("look at PF %s: %w", dev.name, err)
	}
	mbit := m.sysfs.speed(addr, dev.name)
	fastest := m.speeds.Observe(addr, mbit)
	switch {
	case !state.Up:
		pf.fault = &types.Fault{Cause: types.CausePFDown, Of: types.OfPF,
			Message: fmt.Sprintf("its physical function %s is down: ip link set %s up", dev.name, dev.name)}
	case !state.Carrier:
		pf.fault = &types.Fault{Cause: types.CauseNoCarrier, Of: types.OfPF,
			Message: fmt.Sprintf("its physical function %s has no carrier: look at the cable and the switch", dev.name)}
	case mbit > 0 && mbit < fastest:
		pf.fault = &types.Fault{Cause: types.CauseSlowLink, Of: types.OfPF,
			Message: fmt.Sprintf("the link of its physical function %s has %d Mbit/s and had %d", dev.name, mbit, fastest)}
	}
	pf.vfs, err = m.tables.of(addr, fresh, func() (map[int]VFSettings, error) {
		vfs, _, err := m.kernel.VFs(dev.index)
		return vfs, err
	})
	if err != nil {
		return nil, fmt.Errorf("read the VFs of PF %s: %w", dev.name, err)
	}
	pf.twice = map[string]bool{}
	once := map[string]bool{dev.mac: true}
	for _, vf := range pf.vfs {
		if vf.MAC != "" && once[vf.MAC] {
			pf.twice[vf.MAC] = true
		}
		once[vf.MAC] = true
	}
	return pf, nil
}

// vfTableFaults returns the health conditions that follow from the VF's entry in the VF table.
func vfTableFaults(d *Device, cfg types.DeviceConfig, pf *port) (faults []types.Fault) {
	vf, inTable := pf.vfs[d.VFID]
	if !inTable {
		return nil
	}
	if vf.Rights.LinkState == v2alpha1.LinkStateDisable && cfg.Rights().LinkState != v2alpha1.LinkStateDisable {
		faults = append(faults, types.Fault{Cause: types.CauseNoCarrier, Of: types.OfVF,
			Message: fmt.Sprintf("its physical function keeps its link down: ip link set %s vf %d state auto", pf.name, d.VFID)})
	}
	if pf.twice[vf.MAC] {
		faults = append(faults, types.Fault{Cause: types.CauseDuplicateMAC, Of: types.OfVF,
			Message: fmt.Sprintf("another function of %s has its address %s too", pf.name, vf.MAC)})
	}
	return faults
}

// bindings caches the PCI devices that are bound to each driver, so that each driver's directory is read once.
type bindings struct {
	sysfs    sysfs
	byDriver map[string]map[string]bool
}

// fault returns a health condition if a prepared VF has lost its driver, or nil. The scan covers unprepared VFs.
func (b *bindings) fault(d *Device, cfg types.DeviceConfig) (*types.Fault, error) {
	if d.Original == nil {
		return nil, nil
	}
	want := d.Driver
	if cfg.Driver != "" {
		want = cfg.Driver
	}
	addrs, known := b.byDriver[want]
	if !known {
		addrs = b.sysfs.boundTo(want)
		b.byDriver[want] = addrs
	}
	if addrs[d.Addr] {
		return nil, nil
	}
	switch now, err := b.sysfs.linkBase(d.Addr, "driver"); {
	case err != nil:
		return nil, fmt.Errorf("look at the driver of VF %s: %w", d.Addr, err)
	case now == "":
		fault := noDriver()
		return &fault, nil
	case now != want:
		return &types.Fault{Cause: types.CauseDriverGone, Of: types.OfVF,
			Message: fmt.Sprintf("the driver %s is bound to it instead of %s", now, want)}, nil
	}
	return nil, nil // the driver was just bound
}

// ReportsHealth implements [device.Manager].
func (m *Manager) ReportsHealth() bool { return true }

// WatchLinks implements [device.Manager].
func (m *Manager) WatchLinks(ctx context.Context, notify func()) error {
	return m.kernel.WatchLinks(ctx, notify, func(int) { notify() })
}

// vfTables caches the VF table of each PF, by PCI address.
type vfTables struct {
	mu   sync.Mutex // guards last
	last map[string]map[int]VFSettings
}

// of returns a PF's VF table. It calls read if the table is not cached or fresh is true.
func (t *vfTables) of(pfAddr string, fresh bool, read func() (map[int]VFSettings, error)) (map[int]VFSettings, error) {
	t.mu.Lock()
	known, ok := t.last[pfAddr]
	t.mu.Unlock()
	if ok && !fresh {
		return known, nil
	}
	table, err := read()
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.last == nil {
		t.last = map[string]map[int]VFSettings{}
	}
	t.last[pfAddr] = table
	return table, nil
}
