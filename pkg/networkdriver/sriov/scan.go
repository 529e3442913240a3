// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

// scan finds all VFs. It skips a VF that is unreadable or unusable, and records the reason. An error means that the
// whole scan failed.
func (m *Manager) scan() (types.Snapshot, error) {
	m.stackedLinks.begin()
	view, err := m.hostNetwork()
	if err != nil {
		return types.Snapshot{}, fmt.Errorf("read the node's own network: %w", err)
	}
	addrs, err := nic.PCIAddrs(m.sysfs.root)
	if err != nil {
		return types.Snapshot{}, err
	}
	var s types.Snapshot
	var seen []seenVF
	pfs := map[string]*physFn{}
	pfFacts := map[string]filterFacts{}
	connections := sync.OnceValues(readConnections)
	for _, addr := range addrs {
		vf, err := m.sysfs.virtFn(addr, pfs)
		if errors.Is(err, errNotVF) || errors.Is(err, errGone) {
			continue
		}
		reason := ""
		fault := types.Fault{}
		var d *Device
		switch {
		case err != nil:
			reason = fmt.Sprintf("cannot be read: %v", err)
		case !isNetworkClass(vf.class):
			// An accelerator can have hundreds of VFs, so they share one entry.
			all := types.Skipped{Device: device.PCIName(vf.pf.addr),
				Reason: fmt.Sprintf("its VFs are neither Ethernet nor InfiniBand controllers (PCI class %s)", vf.class)}
			if !slices.Contains(s.Skipped, all) {
				s.Skipped = append(s.Skipped, all)
			}
			continue
		default:
			d = m.device(vf)
			d.facts = m.filterFactsOf(vf, view, pfFacts)
			seen = append(seen, seenVF{vf, d})
			if was := m.drivers.originals.Of(addr); was != nil && vf.pf.reachable() && !was.wasRecreated() {
				s.Devices = append(s.Devices, d.Merge(was))
				continue
			}
			fault = vf.unusable()
			reason = cmp.Or(fault.Message, m.sysfs.missingGUID(vf))
			// A withdrawn VF gets no cause, because a claim can tolerate the taint of an unhealthy one.
			if err := m.checkNotWithdrawn(vf.pf.addr, vf.pf.ifName); err != nil && !m.isPrepared(vf) {
				reason = err.Error()
				fault = types.Fault{}
			}
		}
		if reason == "" {
			reason = m.usedByNode(vf, d, view, connections)
		}
		if reason == "" {
			if err := m.checkNotCiliums(vf.netdev); err != nil {
				reason = err.Error()
			}
		}
		if reason == "" && vf.linkMissing() && !m.isPrepared(vf) {
			reason = fmt.Sprintf("its interface is not in the host's network namespace although the driver %s is bound", vf.driver)
			fault = types.Fault{Cause: types.CauseLinkMissing, Of: types.OfVF}
		}
		if reason != "" {
			skipped := types.Skipped{Device: device.PCIName(addr), Reason: reason, Cause: fault.Cause, Of: fault.Of}
			if d != nil {
				skipped.WantedBy = device.WantedBy(d.Info(), m.hider.pools)
			}
			s.Skipped = append(s.Skipped, skipped)
			continue
		}
		if vf.netdev != nil {
			m.stackedLinks.addPublished(vf.netdev.index)
		}
		s.Devices = append(s.Devices, d)
	}
	m.hider.review(&s, seen, addrs, view)
	return s, nil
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
func (m *Manager) device(v *virtFn) *Device {
	return m.deviceWith(v, m.sysfs.topologyOf(v), m.speeds.Observe(v.pf.addr, v.pf.speed()))
}

// deviceWith is [Manager.device] for a caller that already knows the facts that are slow to read.
func (m *Manager) deviceWith(v *virtFn, topology topology, linkSpeed int) *Device {
	d := &Device{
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
