// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"errors"
	"sync"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/nic"
)

// readings keeps what a complete scan has read about each VF. When a pod returns its VF, the manager reads that VF
// again and judges the others by these readings, so that a pod costs the same with 8 VFs as with 128.
// Only the goroutine that scans uses them.
type readings struct {
	// listed has the addresses of all PCI devices, in order.
	listed []string
	// vfs has those that are VFs or cannot be read, by address.
	vfs map[string]*reading
	// future is the result of [hider.futureVFs].
	future []string
	// connections reads the node's connections on first use.
	connections connectionReader
}

// reading is what takes a system call to know about one VF. Each function reads on first use.
type reading struct {
	// err is why the VF cannot be read. All other fields are then zero.
	err error
	*virtFn
	// scanned is the VF as an unprepared device, without the facts that depend on the node's network.
	scanned func() *VFDevice
	// missingGUID is [sysfs.missingGUID], and checkNotCiliums is [Manager.checkNotCiliums].
	missingGUID     func() string
	checkNotCiliums func() error
	// networkManager is [hider.managerOf], and isUndecided is [netmanager.Host.IsUndecided]. They need an interface.
	networkManager func() netmanager.Manager
	isUndecided    func() bool
	// addresses returns those of the interface, and connections those of the node.
	addresses   func() ([]nic.Address, error)
	connections connectionReader
}

// readAll reads every VF of the node.
func (m *Manager) readAll(view *hostnet.View) (*readings, error) {
	listed, err := nic.PCIAddrs(m.sysfs.root)
	if err != nil {
		return nil, err
	}
	all := &readings{
		listed: listed, vfs: map[string]*reading{}, future: m.hider.futureVFs(view),
		connections: sync.OnceValues(readConnections),
	}
	pfs := map[string]*physFn{}
	for _, addr := range listed {
		vf, err := m.sysfs.virtFn(addr, pfs)
		switch {
		case errors.Is(err, errNotVF), errors.Is(err, errGone):
		case err != nil:
			all.vfs[addr] = &reading{err: err}
		default:
			all.vfs[addr] = m.readingOf(vf, all.connections)
		}
	}
	return all, nil
}

// readAgain replaces the readings of some VFs. It returns false if one of the addresses is not that of a known and
// readable VF, because the set of VFs or their PF may then have changed.
func (m *Manager) readAgain(all *readings, addrs []string) bool {
	pfs := map[string]*physFn{}
	for _, addr := range addrs {
		last := all.vfs[addr]
		if last == nil || last.err != nil {
			return false
		}
		vf, err := m.sysfs.virtFnWithIDHint(addr, last.id, pfs)
		if err != nil {
			return false
		}
		all.vfs[addr] = m.readingOf(vf, all.connections)
	}
	return true
}

func (m *Manager) readingOf(vf *virtFn, connections connectionReader) *reading {
	return &reading{
		virtFn:          vf,
		scanned:         sync.OnceValue(func() *VFDevice { return m.device(vf) }),
		missingGUID:     sync.OnceValue(func() string { return m.sysfs.missingGUID(vf) }),
		checkNotCiliums: sync.OnceValue(func() error { return m.checkNotCiliums(vf.netdev) }),
		networkManager:  sync.OnceValue(func() netmanager.Manager { return m.hider.managerOf(vf.netdev) }),
		isUndecided:     sync.OnceValue(func() bool { return m.hider.managers.IsUndecided(vf.netdev.index) }),
		addresses:       sync.OnceValues(func() ([]nic.Address, error) { return m.addressesOf(vf.netdev) }),
		connections:     connections,
	}
}
