// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

// port is the state of a PF that affects all of its VFs.
type port struct {
	*physFn
	// fault is the health condition that all of the PF's VFs share, or nil.
	fault *types.Fault
	// vfs is the PF's VF table.
	vfs map[int]VFSettings
	// twice holds the MAC addresses that more than one function has.
	twice map[string]bool
}

// Examine implements [device.Manager]. It queries each PF once. It rereads a PF's VF table only if fresh is true
// or the cached table shows a condition, because that can involve the card's firmware.
func (m *Manager) Examine(ctx context.Context, devices []types.Prepared, fresh bool) ([][]types.Fault, []error) {
	faults := make([][]types.Fault, len(devices))
	errs := make([]error, len(devices))
	ports := map[string]*port{}
	pfErrors := map[string]error{} // keyed by PF name
	bound := bindings{sysfs: m.sysfs, byDriver: map[string]map[string]bool{}}
	for i, p := range devices {
		d, ok := p.Device.(*VFDevice)
		if !ok {
			continue
		}
		key := cmp.Or(d.PFName, d.Addr) // an InfiniBand PF may have no interface
		errs[i] = ctx.Err()
		if errs[i] == nil {
			errs[i] = pfErrors[key]
		}
		if errs[i] != nil {
			continue
		}
		pf := ports[key]
		if pf == nil {
			var err error
			pf, err = m.examinePort(d, fresh)
			if errors.Is(err, errGone) {
				// The next scan reports the missing VF. Another VF of the PF may still exist.
				continue
			} else if err != nil {
				errs[i] = err
				pfErrors[key] = err
				continue
			}
			ports[key] = pf
		}
		faults[i], errs[i] = m.faultsOn(pf, d, p.Config)
		if errs[i] != nil {
			continue
		}
		if !fresh && slices.ContainsFunc(faults[i], func(f types.Fault) bool { return f.Of == types.OfVF }) {
			return m.Examine(ctx, devices, true) // a claim may have changed the table
		}
		var driver *types.Fault
		driver, errs[i] = bound.fault(d, p.Config)
		if driver != nil {
			faults[i] = append(faults[i], *driver)
		}
	}
	return faults, errs
}

// examinePort reads the state of a VF's PF.
func (m *Manager) examinePort(d *VFDevice, fresh bool) (*port, error) {
	addr, err := m.sysfs.linkBase(d.Addr, "physfn")
	if err != nil {
		return nil, err
	}
	if addr == "" {
		return nil, errGone
	}
	fn, err := m.sysfs.physFn(addr)
	if err != nil {
		return nil, fmt.Errorf("look for the interface of PF %s: %w", addr, err)
	}
	pf := &port{physFn: fn}
	if !pf.reachable() {
		pf.fault = new(noInterface(addr))
		return pf, nil
	}
	pf.fault, err = m.linkFault(fn)
	if err != nil {
		return nil, fmt.Errorf("inspect PF %s: %w", fn.ifName, err)
	}
	pf.vfs, err = m.tables.of(addr, fresh, func() (map[int]VFSettings, error) { return m.readVFTable(fn) })
	if err != nil {
		return nil, err
	}
	pf.twice = map[string]bool{}
	once := map[string]bool{fn.mac: true}
	for _, vf := range pf.vfs {
		if vf.MAC != "" && once[vf.MAC] {
			pf.twice[vf.MAC] = true
		}
		once[vf.MAC] = true
	}
	return pf, nil
}

// linkFault returns the health condition of the link that carries the frames of the PF's VFs, or nil.
func (m *Manager) linkFault(pf *physFn) (*types.Fault, error) {
	fault := func(cause types.Cause, message string) (*types.Fault, error) {
		return &types.Fault{Cause: cause, Of: types.OfPF, Message: message}, nil
	}
	if pf.infiniBand { // the VFs do not depend on the PF's IPoIB interface
		if state := m.sysfs.rdmaAttribute(pf.addr, "ports/1/state"); state != "" && !strings.HasSuffix(state, "ACTIVE") {
			return fault(types.CauseNoCarrier,
				problem.Sprintf("the InfiniBand port of its physical function %s is not active", pf.addr).
					Fix("check the cable and the subnet manager"))
		}
		return nil, nil
	}
	if pf.switchdev() {
		// In this mode, the card sends the VFs' frames through any port of a bond (VF LAG).
		switch bond, err := m.sysfs.bondOf(pf); {
		case err != nil:
			return nil, err
		case bond != nil:
			if state, err := m.kernel.PortState(bond.index); err != nil || state.Carrier {
				return nil, err
			}
			return fault(types.CauseNoCarrier,
				problem.Sprintf("the bond %s of its physical function has no carrier", bond.name).
					Fix("check the cables and the switches"))
		}
	}
	state, err := m.kernel.PortState(pf.ifIndex)
	if err != nil {
		return nil, err
	}
	mbit := nicsysfs.Speed(m.sysfs.path(pf.addr, "net", pf.ifName))
	switch fastest := m.speeds.Observe(pf.addr, mbit); {
	case !state.Up:
		return fault(types.CausePFDown, problem.Sprintf("its physical function %s is down", pf.ifName).
			Fix("on the node, run: ip link set %s up", pf.ifName))
	case !state.Carrier:
		return fault(types.CauseNoCarrier, problem.Sprintf("its physical function %s has no carrier", pf.ifName).
			Fix("check the cable and the switch"))
	case mbit > 0 && mbit < fastest:
		return fault(types.CauseSlowLink,
			fmt.Sprintf("the link of its physical function %s has slowed to %d Mbit/s from %d", pf.ifName, mbit, fastest))
	}
	return nil, nil
}

// faultsOn returns the health conditions of a VF that follow from the state of its PF.
func (m *Manager) faultsOn(pf *port, d *VFDevice, cfg types.DeviceConfig) (faults []types.Fault, _ error) {
	add := func(cause types.Cause, message string) {
		faults = append(faults, types.Fault{Cause: cause, Of: types.OfVF, Message: message})
	}
	entry := pf.vfs[d.VFID]
	// A VF whose link is forced up is meant to reach the other VFs without a cable. But a bond must still fail
	// over, and in switchdev mode it is the PF's driver that forces the link up (ice_repr_open).
	forcedUp := entry.Rights.LinkState == v2alpha1.LinkStateEnable && cfg.Bond == nil && !pf.switchdev()
	if pf.fault != nil && !(forcedUp && pf.fault.Cause == types.CauseNoCarrier) {
		faults = append(faults, *pf.fault)
	}
	switch {
	case inReset(pf.vfs, d.VFID):
		// This health condition counts only after half a minute and evicts no pod, so an ordinary reset has no effect.
		add(types.CauseFailing, problem.Sprintf("its physical function %s does not report it, as during a reset",
			pf.ifName).Fix("see dmesg on the node"))
	case pf.switchdev():
		// The representor controls the link, whatever the VF table shows (esw_offloads_enable). A free VF is healthy
		// either way, because a virtual switch or a CNI plugin may set the representor up only for a pod.
		if d.Original == nil || cfg.AllocateOnly {
			break
		}
		if name, down, err := m.representorDown(pf.physFn, d.VFID); err != nil {
			return nil, err
		} else if down {
			add(types.CauseNoCarrier, problem.Sprintf("its representor %s is down", name).
				Fix("connect it to a switch, and run ip link set %s up", name))
		}
	case entry.Rights.LinkState == v2alpha1.LinkStateDisable && cfg.Rights().LinkState != v2alpha1.LinkStateDisable:
		add(types.CauseNoCarrier, problem.Sprintf("its physical function keeps its link down").
			Fix("on the node, run: ip link set %s vf %d state auto", pf.ifName, d.VFID))
	}
	if pf.twice[entry.MAC] {
		add(types.CauseDuplicateMAC, fmt.Sprintf("another function of %s has its address %s too", pf.ifName, entry.MAC))
	}
	return faults, nil
}

// representorDown reports whether the VF has a representor on the host that is down.
func (m *Manager) representorDown(pf *physFn, id int) (name string, down bool, err error) {
	name = pf.representors[id]
	if name == "" {
		return "", false, nil
	}
	index, err := nicsysfs.Number(m.sysfs.path(pf.addr, "net", name, "ifindex"))
	var state PortState
	if err == nil {
		state, err = m.kernel.PortState(index)
	}
	if err != nil {
		return "", false, fmt.Errorf("read the state of representor %s: %w", name, err)
	}
	return name, !state.Up, nil
}

// bindings caches the PCI devices that are bound to each driver, so that each driver's directory is read once.
type bindings struct {
	sysfs    sysfs
	byDriver map[string]map[string]bool
}

// fault returns a health condition if a prepared VF has lost its driver, or nil. The scan covers unprepared VFs.
func (b *bindings) fault(d *VFDevice, cfg types.DeviceConfig) (*types.Fault, error) {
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
		return nil, fmt.Errorf("read the driver of VF %s: %w", d.Addr, err)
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
	return m.kernel.WatchLinks(ctx, notify, func(int, string) { notify() })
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
