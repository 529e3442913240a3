// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

// scan finds all VFs. An error means that the whole scan failed.
func (m *Manager) scan() (types.Snapshot, error) {
	m.readings = nil
	m.burst.takeChanged()
	m.stackedLinks.begin()
	view, err := m.hostNetwork()
	if err != nil {
		return types.Snapshot{}, fmt.Errorf("read the node's own network: %w", err)
	}
	m.readings, err = m.readAll(view)
	if err != nil {
		return types.Snapshot{}, err
	}
	return m.judgeAll(view), nil
}

// update is like a scan, but reads only the VFs that have had an event. It returns false if that is not enough.
func (m *Manager) update(last types.Snapshot) (_ types.Snapshot, ok bool) {
	// A PF that waits to be changed may wait for the very VF that has returned.
	isWaiting := func(pf v2alpha1.PFStatus) bool { return pf.State == v2alpha1.PFWaiting }
	if m.readings == nil || slices.ContainsFunc(last.PFs, isWaiting) {
		return last, false
	}
	changed := m.burst.takeChanged()
	m.stackedLinks.begin()
	if !m.readAgain(m.readings, changed) {
		return last, false
	}
	view, err := m.hostNetwork()
	if err != nil {
		return last, false
	}
	next := m.judgeAll(view)
	next.PFs = last.PFs
	next.Problems = last.Problems
	return next, true
}

// judgeAll decides from the readings which VFs are published. It records the reason for each other one.
func (m *Manager) judgeAll(view *hostnet.View) types.Snapshot {
	var s types.Snapshot
	var seen []seenVF
	for _, addr := range m.readings.listed {
		switch vf := m.readings.vfs[addr]; {
		case vf == nil:
		case vf.err != nil:
			s.Skipped = append(s.Skipped,
				types.Skipped{Device: device.PCIName(addr), Reason: fmt.Sprintf("cannot be read: %v", vf.err)})
		case !isNetworkClass(vf.class):
			// An accelerator can have hundreds of VFs, so they share one entry.
			all := types.Skipped{Device: device.PCIName(vf.pf.addr),
				Reason: fmt.Sprintf("its VFs are neither Ethernet nor InfiniBand controllers (PCI class %s)", vf.class)}
			if !slices.Contains(s.Skipped, all) {
				s.Skipped = append(s.Skipped, all)
			}
		default:
			d := new(*vf.scanned())
			d.facts = filterFactsOf(vf.virtFn, view)
			seen = append(seen, seenVF{vf, d})
			m.judge(&s, seenVF{vf, d}, view)
		}
	}
	m.hider.review(&s, seen, m.readings, view)
	return s
}

// judge adds one VF to the snapshot, as a device or as a skipped one.
func (m *Manager) judge(s *types.Snapshot, vf seenVF, view *hostnet.View) {
	if was := m.drivers.originals.Of(vf.addr); was != nil && vf.pf.reachable() && !was.wasRecreated() {
		s.Devices = append(s.Devices, vf.device.Merge(was))
		return
	}
	if fault := m.whySkipped(vf, view); fault.Message != "" {
		s.Skipped = append(s.Skipped, types.Skipped{
			Device: vf.name(), Reason: fault.Message, Cause: fault.Cause, Of: fault.Of,
			WantedBy: device.WantedBy(vf.device.Info(), m.hider.pools),
		})
		return
	}
	if vf.netdev != nil {
		m.stackedLinks.addPublished(vf.netdev.index)
	}
	s.Devices = append(s.Devices, vf.device)
}

// whySkipped returns why the VF is not published, or zero. The result has a cause only if the VF is unhealthy.
func (m *Manager) whySkipped(vf seenVF, view *hostnet.View) types.Fault {
	// A withdrawn VF gets no cause, because a claim can tolerate the taint of an unhealthy one.
	if err := m.checkNotWithdrawn(vf.pf.addr, vf.pf.ifName); err != nil && !m.isPrepared(vf.virtFn) {
		return types.Fault{Message: err.Error()}
	}
	if fault := vf.unusable(); fault.Cause != "" {
		return fault
	}
	if reason := vf.missingGUID(); reason != "" {
		return types.Fault{Message: reason}
	}
	if reason := m.usedByNode(vf.reading, vf.device, view); reason != "" {
		return types.Fault{Message: reason}
	}
	if err := vf.checkNotCiliums(); err != nil {
		return types.Fault{Message: err.Error()}
	}
	if vf.linkMissing() && !m.isPrepared(vf.virtFn) {
		return types.Fault{Cause: types.CauseLinkMissing, Of: types.OfVF, Message: fmt.Sprintf(
			"its interface is not in the host's network namespace although the driver %s is bound", vf.driver)}
	}
	return types.Fault{}
}

func (m *Manager) isPrepared(vf *virtFn) bool { return m.prepared != nil && m.prepared(vf.name()) }

// missingGUID returns why an InfiniBand VF cannot join its subnet, or "".
func (s sysfs) missingGUID(vf *virtFn) string {
	if !vf.pf.infiniBand || !s.lacksNodeGUID(vf.addr) {
		return ""
	}
	return problem.Sprintf("it has no InfiniBand GUID").
		Fix("set sriov.guidRange, and name its PF in sriov.ifaces or sriov.pfSelectors")
}

// unusable returns why the VF cannot be used. The result has no cause if the VF is usable.
func (v *virtFn) unusable() types.Fault {
	switch {
	case v.driver == "":
		return noDriver()
	case !v.pf.reachable():
		return noInterface(v.pf.addr)
	}
	return types.Fault{}
}

func noDriver() types.Fault {
	return types.Fault{Cause: types.CauseDriverGone, Of: types.OfVF, Message: "no driver is bound to it"}
}

func noInterface(pfAddr string) types.Fault {
	return types.Fault{Cause: types.CauseLinkMissing, Of: types.OfPF,
		Message: fmt.Sprintf("its physical function %s has no interface in the host's network namespace", pfAddr)}
}

// linkMissing reports whether the VF has a kernel network driver but no interface on the host. The interface is then in
// a pod, or the driver failed to start.
func (v *virtFn) linkMissing() bool {
	return v.netdev == nil && !nic.IsUserspaceDriver(v.driver) && !v.pf.rdmaOnly
}

// device returns the VF as an unprepared device.
func (m *Manager) device(v *virtFn) *VFDevice {
	return m.deviceWith(v, m.sysfs.topologyOf(v), m.speeds.Observe(v.pf.addr, v.pf.speed()))
}

// deviceWith is [Manager.device] for a caller that already knows the facts that are slow to read.
func (m *Manager) deviceWith(v *virtFn, topology topology, linkSpeed int) *VFDevice {
	d := &VFDevice{
		Addr:     v.addr,
		PFName:   v.pf.ifName,
		VFID:     v.id,
		Vendor:   v.vendor,
		DeviceID: v.deviceID,
		Driver:   v.driver,
		manager:  m,
		pfMTU:    v.pf.mtu,
		pfDriver: v.pf.driver,

		infiniBand: v.pf.infiniBand, rdmaOnly: v.pf.rdmaOnly, representor: v.pf.representors[v.id],
	}
	if v.netdev != nil {
		d.KernelIfaceName = v.netdev.name
		d.MTU = v.netdev.mtu
		d.MAC = v.netdev.mac
	}
	// These calls fail if the value is unknown. The device is still published, without that attribute.
	d.IOMMUGroup, _ = m.binder().Group(v.addr)
	d.rdma, _ = m.rdma.Of(v.addr, d.KernelIfaceName)
	d.PCIeRoot = topology.pcieRoot
	d.NUMANode = topology.numaNode
	d.LinkSpeed = linkSpeed
	return d
}

// topology is the position of a PCI device in the machine. Unknown fields are zero.
type topology struct {
	pcieRoot string
	numaNode *int64
}

// topologyOf caches the result for all VFs of a PF on the same NUMA node, because the lookup takes as long as reading
// everything else about a VF.
func (s sysfs) topologyOf(v *virtFn) topology {
	node, _ := nicsysfs.Attribute(s.path(v.addr, "numa_node"))
	found := v.pf.topologies[node]
	if found.pcieRoot != "" { // an empty result may be from a VF that was removed during the lookup
		return found
	}
	found.pcieRoot, found.numaNode = device.Topology(s.root, v.addr)
	v.pf.topologies[node] = found
	return found
}
