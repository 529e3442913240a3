// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netlink/nl"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// applyGUIDs gives a GUID to each of the PF's InfiniBand VFs that has none. Such a VF is not published and cannot carry
// traffic, so rebinding its driver disturbs nobody.
func (p *provisioner) applyGUIDs(ctx context.Context, pf *pfState, t target) finding {
	present := application{p, t.index}
	switch {
	case p.config.GUIDRange == nil:
		return finding{}
	case pf.guidFailure.isRecent(present):
		return pf.guidFailure.finding
	}
	if err := p.assignGUIDs(ctx, pf, t); err != nil {
		pf.guidsComplete = false
		pf.guidFailure = attempt{present, time.Now(), t.failed("", "assign GUIDs from sriov.guidRange: %v", err)}
		if replaced := t.replaced(ctx); replaced != (finding{}) {
			return replaced
		}
		return pf.guidFailure.finding
	}
	pf.guidsComplete = true
	return finding{}
}

func (p *provisioner) assignGUIDs(ctx context.Context, pf *pfState, t target) error {
	first, count, err := p.config.GUIDRange.Blocks()
	if err != nil {
		return err
	}
	// An interrupted rebind leaves a VF without a driver. At any other time, an administrator has unbound it.
	vfs, err := p.vfsWithoutGUID(t.addr, !pf.guidsComplete)
	switch {
	case err != nil || len(vfs) == 0:
		return err
	case t.index == 0:
		return problem.Errorf("the kernel sets them through the PF's interface").
			Fix("load the module ib_ipoib on the node")
	}
	table, err := p.kernel.VFGUIDs(t.index)
	if err != nil {
		return fmt.Errorf("read its VF table: %w", err)
	}
	blocks := map[int]uint64{}
	for _, vf := range vfs {
		guid := table[vf.id]
		if inRange := guid >= first && (guid-first)/v2alpha1.GUIDsPerBlock < count; vf.driver == "" && !inRange {
			continue
		}
		p.work.beginStep(pf, "assigning GUIDs to its VFs")
		if err = ctx.Err(); err == nil && guid == 0 {
			err = p.setGUID(ctx, vf, blocks)
		}
		if err == nil {
			err = p.adoptGUID(ctx, vf)
		}
		if err != nil {
			return fmt.Errorf("VF %d: %w", vf.id, err)
		}
	}
	return nil
}

// vfsWithoutGUID returns the unused InfiniBand VFs whose driver shows no GUID, and optionally those without a driver.
func (p *provisioner) vfsWithoutGUID(pfAddr string, unbound bool) (vfs []*virtFn, _ error) {
	pf, err := p.sysfs.physFn(pfAddr)
	if err != nil || !pf.infiniBand {
		return nil, err
	}
	ids, err := p.sysfs.vfIDs(pfAddr)
	for _, addr := range slices.Sorted(maps.Keys(ids)) {
		if !p.sysfs.lacksNodeGUID(addr) && (!unbound || p.sysfs.has(addr, "driver")) {
			continue
		}
		vf, err := p.sysfs.virtFnWithIDHint(addr, ids[addr], map[string]*physFn{pfAddr: pf})
		if err != nil {
			return nil, fmt.Errorf("read VF %d: %w", ids[addr], err)
		}
		if p.userOf(vf) == "" {
			vfs = append(vfs, vf)
		}
	}
	return vfs, err
}

// setGUID writes the VF's entry in the VF table. The node GUID comes last, so it shows that the entry is complete.
// blocks caches the PF's blocks by their first VF.
func (p *provisioner) setGUID(ctx context.Context, vf *virtFn, blocks map[int]uint64) (err error) {
	offset := vf.id % v2alpha1.GUIDsPerBlock
	firstVF := vf.id - offset
	if p.reserveGUIDs == nil {
		return problem.Errorf("this program cannot reserve GUIDs").Fix("remove the range")
	}
	if blocks[firstVF] == 0 {
		blocks[firstVF], err = p.reserveGUIDs(ctx, *p.config.GUIDRange, vf.pf.addr, firstVF)
		if err != nil {
			return err
		}
	}
	if err := p.kernel.SetVFLinkState(vf.pf.ifIndex, vf.id, v2alpha1.LinkStateAuto); err != nil {
		return fmt.Errorf("let its link follow the PF: %w", err)
	}
	guid := blocks[firstVF] + uint64(offset)
	if err := p.kernel.SetVFGUID(vf.pf.ifIndex, vf.id, guid); err != nil {
		return fmt.Errorf("set the GUID %016x: %w", guid, err)
	}
	p.log.Info("Assigned a GUID to an InfiniBand VF", "pf", vf.pf.ifName, "vf", vf.id, "guid", fmt.Sprintf("%016x", guid))
	return nil
}

// adoptGUID rebinds the VF's driver, which reads the node GUID only then. InfiniBand VFs have the driver of their PF.
func (p *provisioner) adoptGUID(ctx context.Context, vf *virtFn) error {
	return p.binder().Changes.Do(context.WithoutCancel(ctx), vf.addr, func() error {
		_, err := p.sysfs.bus().Rebind(vf.addr, vf.pf.driver, false, nil)
		if err == nil && p.sysfs.lacksNodeGUID(vf.addr) {
			err = problem.Errorf("its driver still shows no GUID").Fix("check the card's firmware and dmesg")
		}
		return err
	})
}

func (k rtnetlink) SetVFGUID(pfIndex, vf int, guid uint64) error {
	return k.with(func(host *nic.Place) error { return host.SetVFGUID(pfIndex, vf, guid) })
}

func (k rtnetlink) VFGUIDs(pfIndex int) (guids map[int]uint64, err error) {
	err = k.with(func(host *nic.Place) error {
		msg, err := host.VFTable(pfIndex)
		if err == nil {
			guids, err = rtlink.ParseVFs(msg, parseGUID)
		}
		return err
	})
	return guids, err
}

func parseGUID(attrs []syscall.NetlinkRouteAttr) (uint64, error) {
	const offset = 8 // in struct ifla_vf_guid
	for _, a := range attrs {
		if a.Attr.Type == nl.IFLA_VF_IB_NODE_GUID && len(a.Value) >= nl.SizeofVfGUID {
			return nl.NativeEndian().Uint64(a.Value[offset:]), nil
		}
	}
	return 0, nil
}
