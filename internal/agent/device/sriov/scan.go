// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"errors"
	"fmt"
	"strings"

	"k8s.io/dynamic-resource-allocation/deviceattribute"

	"github.com/cilium/networkdriver/internal/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// scan finds all VFs. One VF that cannot be read or cannot serve is left out with the reason; the others stay. An error
// means that nothing can be said.
func (m *Manager) scan() (types.Snapshot, error) {
	m.sharing.begin()
	nodeIPs, _ := m.nodeIPs()
	view, err := m.kernel.HostNetwork(nodeIPs)
	if err != nil {
		return types.Snapshot{}, fmt.Errorf("read the node's own network: %w", err)
	}
	addrs, err := m.sysfs.pciAddrs()
	if err != nil {
		return types.Snapshot{}, err
	}
	var s types.Snapshot
	pfs := map[string]*physFn{}
	for _, addr := range addrs {
		vf, err := m.sysfs.virtFn(addr, pfs)
		if errors.Is(err, errNotVF) || errors.Is(err, errGone) {
			continue
		}
		reason, fault := "", types.Fault{}
		switch {
		case err != nil:
			reason = fmt.Sprintf("cannot be read: %v", err)
		case !strings.HasPrefix(vf.class, ethernetClass):
			continue
		default:
			if was := m.drivers.foundAs(addr); was != nil && vf.pf.ifName != "" && !was.isSucceeded() {
				s.Devices = append(s.Devices, m.device(vf).Merge(was))
				continue
			}
			fault = vf.unusable()
			reason = fault.Message
		}
		var d *Device
		if reason == "" {
			d = m.device(vf)
			reason = m.nodeNeeds(vf.netdev, d, view)
		}
		if reason == "" && vf.linkMissing() && (m.prepared == nil || !m.prepared(nameOf(addr))) {
			reason = fmt.Sprintf("its interface is not in the host's network namespace although the driver %s is bound", vf.driver)
			fault = types.Fault{Cause: types.CauseLinkMissing, Of: types.OfVF}
		}
		if reason != "" {
			s.Skipped = append(s.Skipped, types.Skipped{Device: nameOf(addr), Reason: reason, Cause: fault.Cause, Of: fault.Of})
			continue
		}
		if vf.netdev != nil {
			m.sharing.offer(vf.netdev.index)
		}
		s.Devices = append(s.Devices, d)
	}
	return s, nil
}

// nodeNeeds says why a VF's interface, which may be nil, is the node's own. One that carries a default route of a policy table is not where a
// pool takes it all the same.
func (m *Manager) nodeNeeds(dev *netdev, d *Device, view *hostnet.View) string {
	if dev == nil {
		return ""
	}
	reason := view.Reason(dev.index)
	d.PolicyRouted = reason != "" && view.Need(dev.index) == ""
	if reason == "" || d.PolicyRouted && m.selected != nil && m.selected(d) {
		return ""
	}
	return fmt.Sprintf("its interface %s is part of the node's own network: it %s", dev.name, reason)
}

// unusable says why the VF cannot serve anyone; without a cause it can.
func (v *virtFn) unusable() types.Fault {
	switch {
	case v.driver == "":
		return noDriver()
	case v.pf.ifName == "":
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

// linkMissing is true for a VF whose driver makes an interface that is not in the host's namespace. It is in a pod, or
// the driver failed to start.
func (v *virtFn) linkMissing() bool {
	return v.netdev == nil && !nic.IsUserspaceDriver(v.driver)
}

// device describes the VF as a device that is not prepared.
func (m *Manager) device(v *virtFn) *Device {
	d := &Device{
		Addr:     v.addr,
		PFName:   v.pf.ifName,
		VFID:     v.id,
		Vendor:   v.vendor,
		DeviceID: v.deviceID,
		Driver:   v.driver,
		manager:  m,
	}
	d.LinkSpeed = m.speeds.Note(v.pf.addr, v.pf.speed)
	if v.netdev != nil {
		d.KernelIfaceName, d.MTU, d.MAC = v.netdev.name, v.netdev.mtu, v.netdev.mac
	}
	// These say no when the answer is unknown, which is no reason to hide the device: the attribute is left out.
	d.IOMMUGroup, _ = m.sysfs.iommuGroup(v.addr)
	d.rdma, _ = m.rdma.Of(v.addr, d.KernelIfaceName)
	seat := m.sysfs.seatOf(v)
	d.PCIeRoot, d.NUMANode = seat.pcieRoot, seat.numaNode
	return d
}

// seat is where in the machine a PCI device is; zero what is not known.
type seat struct {
	pcieRoot string
	numaNode *int64
}

// seatOf asks the library once for all VFs of a PF that are alike: that takes as long as all else that is read of a VF.
func (s sysfs) seatOf(v *virtFn) seat {
	node, _ := readTrimmed(s.path(v.addr, "numa_node"))
	found := v.pf.seats[node]
	if found.pcieRoot != "" { // else the VF that was asked may have gone meanwhile
		return found
	}
	root := deviceattribute.WithFSFromRoot(s.root)
	if attr, err := deviceattribute.GetNUMANodeAttributeByPCIBusID(v.addr, deviceattribute.ScalarAttribute, root); err == nil {
		found.numaNode = attr.Value.IntValue
	}
	if attr, err := deviceattribute.GetPCIeRootAttributeByPCIBusID(v.addr, root); err == nil {
		found.pcieRoot = *attr.Value.StringValue
	}
	v.pf.seats[node] = found
	return found
}
