// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

type poolConfig = v2alpha1.CiliumNetworkDriverDevicePoolConfig

// hidesAll reports whether the pool also hides its free VFs.
func hidesAll(pool poolConfig) bool { return pool.Unmanaged != nil && *pool.Unmanaged }

// hidesPrepared reports whether the pool hides the VFs that claims have. A VF that no claim has may be the node's own
// after a reboot, so only an explicit choice hides that too.
func hidesPrepared(pool poolConfig) bool {
	return pool.PoolName != "" && (pool.Unmanaged == nil || *pool.Unmanaged)
}

// hider hides prepared VFs, and all VFs of unmanaged pools, from the node's network managers. It reports the VFs that a
// manager has. Only the goroutine that scans changes it.
type hider struct {
	*Manager
	managers *netmanager.Host
	pools    func() []poolConfig
	// seen are the VFs of the last scan.
	seen []seenVF
	// pending are the VFs that the last scan has unpublished for [hider.replugPending].
	pending []seenVF
	// replugged maps a PCI address to the incarnation that was replugged. That happens once, because the agent does
	// not fight a manager that ignores the rules.
	replugged map[string]string
}

// seenVF is a VF that a scan has found, whether it is published or not.
type seenVF struct {
	*reading
	device *VFDevice
}

// poolOf returns the pool that gets a VF and attaches it, or zero.
func (h *hider) poolOf(d *VFDevice) poolConfig {
	first := device.PoolOf(d.Info(), h.pools())
	if first.Mode == v2alpha1.ModeAllocateOnly { // A CNI plugin may take over what the manager configures.
		return poolConfig{}
	}
	return first
}

// review updates the rules and the problems after a scan.
func (h *hider) review(s *types.Snapshot, seen []seenVF, read *readings, view *hostnet.View) {
	if h.pools == nil {
		return
	}
	h.seen = seen
	before := h.managers.VFs()
	var covered []string
	for _, addr := range before {
		if h.prepared != nil && h.prepared(device.PCIName(addr)) {
			covered = append(covered, addr)
		}
	}
	for _, addr := range read.future {
		// A VF is listed before it is readable. Any other device at that address shows that the prediction is wrong.
		isSeen := slices.ContainsFunc(seen, func(vf seenVF) bool { return vf.addr == addr })
		if !isSeen && (!slices.Contains(read.listed, addr) || slices.Contains(before, addr)) {
			covered = append(covered, addr)
		}
	}
	var indexes []int
	for _, vf := range seen {
		if vf.netdev != nil {
			indexes = append(indexes, vf.netdev.index)
		}
	}
	hasOtherRoute := view.HasDefaultWithout(indexes...)
	var problems []v2alpha1.Problem
	h.pending = nil
	for _, vf := range seen {
		pool := h.poolOf(vf.device)
		isOwn := vf.netdev != nil && view.Configured(vf.netdev.index) != ""
		if isOwn && hidesAll(pool) {
			problems = append(problems, v2alpha1.Problem{Impact: v2alpha1.ImpactNotice, Interface: vf.pf.ifName,
				Message: problem.Sprintf("the node uses the VF %s, which the agent hides from network managers if it "+
					"creates the VF again, as after a reboot", vf.netdev.name).
					Fix("leave the VF out of the filter of the pool %s", pool.PoolName)})
		}
		if isOwn || pool.PoolName == "" {
			continue
		}
		isSpare := func() bool { return h.isSpare(vf, view, hasOtherRoute) }
		isCovered := hidesAll(pool) && (slices.Contains(before, vf.addr) || isSpare())
		if isCovered || (hidesPrepared(pool) && h.isPrepared(vf.virtFn)) {
			covered = append(covered, vf.addr)
		}
		if p, found := h.examine(s, vf, view, pool, isCovered, isSpare); found {
			problems = append(problems, p)
		} else if h.provisioner.talosLeasesVFs && vf.netdev != nil {
			problems = append(problems, v2alpha1.Problem{Impact: v2alpha1.ImpactNotice,
				Message: problem.Sprintf("pool %s: Talos may run DHCP on its VFs, and unmanaged has no effect there", pool.PoolName).
					Fix(talosFix)})
		} else if hidesAll(pool) && !h.managers.Enabled() {
			problems = append(problems, v2alpha1.Problem{Impact: v2alpha1.ImpactNotice,
				Message: problem.Sprintf("pool %s: unmanaged has no effect, because the agent writes no udev rules", pool.PoolName).
					Fix("%s", h.managers.Fix("", ""))})
		}
	}
	h.managers.CoverVFs(covered)
	h.managers.Report(h.Type().String(), problems...)
}

// coverPrepared adds the VFs that claims have got since the last scan to the rules. A VF can return from its pod before
// the next scan.
func (h *hider) coverPrepared() {
	covered := h.managers.VFs()
	before := len(covered)
	for _, vf := range h.seen {
		if !slices.Contains(covered, vf.addr) && h.isPrepared(vf.virtFn) && hidesPrepared(h.poolOf(vf.device)) {
			covered = append(covered, vf.addr)
		}
	}
	if len(covered) > before {
		h.managers.CoverVFs(covered)
	}
}

// isSpare reports whether the node certainly does not depend on what a manager has configured on a VF.
func (h *hider) isSpare(vf seenVF, view *hostnet.View, hasOtherRoute bool) bool {
	if h.isPrepared(vf.virtFn) {
		return true
	}
	if vf.netdev == nil {
		return vf.driver == "" || !vf.linkMissing() // Otherwise a CNI plugin has it.
	}
	nodeIPs, _ := h.nodeIPs()
	addresses, err := vf.addresses()
	if len(nodeIPs) == 0 || err != nil || slices.ContainsFunc(addresses, isConfigured) {
		return false
	}
	if view.Reason(vf.netdev.index) != "" && !(view.IsOnlyLearned(vf.netdev.index) && hasOtherRoute) {
		return false
	}
	connection, err := connectionOf(addresses, vf.connections)
	return err == nil && connection == ""
}

// examine returns the problem of a free VF that a manager has, and unpublishes the VF if necessary.
func (h *hider) examine(s *types.Snapshot, vf seenVF, view *hostnet.View, pool poolConfig, isCovered bool,
	isSpare func() bool,
) (p v2alpha1.Problem, found bool) {
	if vf.netdev == nil || h.isPrepared(vf.virtFn) {
		return p, false
	}
	manager := vf.networkManager()
	isTaken := view.IsOnlyLearned(vf.netdev.index)
	p = v2alpha1.Problem{
		Impact: v2alpha1.ImpactNotice, Manager: h.Type().String(), Interface: vf.pf.ifName, Pools: []string{pool.PoolName},
	}
	if manager == "" && !isTaken {
		p.Impact = v2alpha1.ImpactWaiting
		p.Message = fmt.Sprintf("%s has not examined the VFs of %s yet", netmanager.Networkd, vf.pf.ifName)
		return p, isCovered && vf.isUndecided()
	}
	if manager != "" && (isTaken || hidesAll(pool)) { // A tenant can send a router advertisement.
		p.Impact = v2alpha1.ImpactDegraded
	}
	cause := fmt.Sprintf("%s manages the VF %s of %s, and may connect the node through it",
		manager, vf.netdev.name, vf.pf.ifName)
	if isTaken {
		cause = fmt.Sprintf("%s has given the node a default route through the VF %s of %s",
			cmp.Or(manager, netmanager.Unknown), vf.netdev.name, vf.pf.ifName)
	}
	incarnation, _ := h.sysfs.incarnation(vf.addr)
	switch text := problem.Sprintf("%s", cause); {
	case !hidesAll(pool):
		p.Message = text.Fix("set unmanaged: true in the pool %s", pool.PoolName)
	case !isCovered:
		p.Message = text.Fix("if the node needs the VF, leave it out of the pool's filter; otherwise %s", netmanager.ManualFix)
	case h.managers.Enabled() && h.replugged[vf.addr] != incarnation && isSpare():
		p.Impact = v2alpha1.ImpactWaiting
		p.Message = cause + "; the agent is taking it back"
		h.pending = append(h.pending, vf)
		h.replugged[vf.addr] = incarnation
		isTaken = true
	default:
		p.Message = text.Fix("%s", h.managers.Fix(manager, vf.netdev.name))
	}
	if isTaken {
		s.Devices = slices.DeleteFunc(s.Devices, func(d types.Device) bool { return d.IfName() == vf.name() })
		s.Skipped = slices.DeleteFunc(s.Skipped, func(d types.Skipped) bool { return d.Device == vf.name() })
		s.Skipped = append(s.Skipped, types.Skipped{Device: vf.name(), Reason: p.Message})
	}
	return p, true
}

// managerOf ignores NetworkManager's state file for an interface that is down, because that file outlasts a move.
func (h *hider) managerOf(dev *netdev) netmanager.Manager {
	if manager := h.managers.Of(dev.index); manager != "" {
		if l, _ := h.kernel.Link(dev.index); l.Up || manager != netmanager.NetworkManager {
			return manager
		}
	}
	return ""
}

// replugPending takes back the VFs that a manager had before the rules covered them. NetworkManager reads udev's
// properties only when an interface appears.
func (h *hider) replugPending(ctx context.Context) {
	const prepareTime = 2 * time.Second // A Setup that began while a VF was published owns it by then.
	pending := h.pending
	h.pending = nil
	if len(pending) == 0 || !concurrency.Sleep(ctx, prepareTime) || !h.managers.AwaitVFRules(ctx) {
		return
	}
	defer h.provisioner.work.notify()
	var indexes []int
	for _, vf := range pending {
		if owner, err := h.owners.Owner(vf.device.ownerKey()); owner != nil || err != nil {
			continue
		}
		if l, err := h.hostLink(ctx, vf.addr); err != nil {
			delete(h.replugged, vf.addr) // The next scan decides again.
		} else if err := h.checkUnshared(ctx, l.index); err != nil {
			h.log.Warn("A VF stays with its network manager", "device", vf.name(), "reason", err)
		} else {
			h.log.Info("Taking a VF back from a network manager", "device", vf.name(), "interface", l.Name)
			indexes = append(indexes, l.index)
		}
	}
	if err := h.kernel.Replug(indexes...); err != nil {
		h.log.Error("Cannot take VFs back from a network manager", "error", err)
	}
}

// futureVFs returns the addresses that the configured VFs of unmanaged pools have once they exist. It misses a VF that
// a pool selects by its own name or driver, so a manager has such a VF until it is replugged.
func (h *hider) futureVFs(view *hostnet.View) (addresses []string) {
	if h.pools == nil || !slices.ContainsFunc(h.pools(), hidesAll) {
		return nil
	}
	for _, t := range h.provisioner.targets() {
		if t.unusable != (finding{}) {
			continue
		}
		facts := &filterFacts{pf: h.sysfs.identify(t.addr), pfAltNames: view.AltNames(t.index)}
		deviceID, _ := nicsysfs.Attribute(h.sysfs.path(t.addr, "sriov_vf_device"))
		for id, addr := range h.sysfs.vfAddresses(t.addr, t.want.vfCount) {
			d := &VFDevice{
				Addr: addr, PFName: t.name, VFID: id, Vendor: facts.pf.Vendor, DeviceID: fmt.Sprintf("0x%04s", deviceID),
				facts: facts,
			}
			if hidesAll(h.poolOf(d)) {
				addresses = append(addresses, addr)
			}
		}
	}
	return addresses
}
