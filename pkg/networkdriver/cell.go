// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package networkdriver is the network driver's Hive cell: it gives pods the network devices that the scheduler
// allocates to their claims. This package only wires the parts, each of which is a package below it:
//
//   - cell.go lists the kinds of devices and the StateDB tables. config.go has the flags.
//   - agent.go builds the parts that need no NodeConfig, among them the main loop in package controller.
//   - session.go builds the parts that need the driver's name. The controller calls it once that name is known.
//   - jobs.go and session_jobs.go list the jobs, each with the phase of the start that it needs; see package phase.
//   - cleanup.go has the command that removes an uninstalled driver from a node.
//
// Data flows one way. The node config selects the device managers, which fill the inventory. Pools turn the inventory
// into ResourceSlices. kubelet's calls prepare the devices of claims, and the runtime's events move their links into
// the pod's network namespace. After a restart, prepared devices are restored from the node's journal and the claims'
// status. README.md lists the parts, and has the order in which to read them.
package networkdriver

import (
	"log/slog"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netdev"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface/ciliumvlan"
	"github.com/cilium/networkdriver/pkg/networkdriver/dummy"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/nic/vfio"
)

// Cell is the network driver. [Params] lists what it needs from the application, and [NewDeviceKind] adds a device
// manager to it.
var Cell = cell.Module(
	"network-driver",
	"Gives pods real network devices through DRA and NRI",

	cell.Config(defaultConfig),

	// The device kinds. The manager of each kind discovers its devices, sets them up for a claim, and frees them.
	cell.ProvidePrivate(func(managers *netmanager.Host, cilium *ciliumvlan.Detector) builtinKindsOut {
		return builtinKinds(ownKinds(managers, cilium)...)
	}),
	// The node's network managers, such as NetworkManager, which the kinds keep off their interfaces.
	cell.ProvidePrivate(func(c Config) *netmanager.Host { return netmanager.New(c.HostRunDir) }),
	// The node's Cilium, whose VLAN filter applies to subinterfaces and bridge ports, but not to VFs.
	cell.ProvidePrivate(func(log *slog.Logger, c Config) *ciliumvlan.Detector {
		return ciliumvlan.New(log, c.CiliumVLANBypass)
	}),

	// The StateDB tables.
	cell.ProvidePrivate(
		tables.NewDeviceTable,     // the inventory: what the managers see now
		tables.NewAllocationTable, // the prepared devices, each with its claim, its pod and its configuration
		discovery.NewReportTable,  // what each manager has skipped or could not apply
		tables.NewPoolTable,       // the pools as they are published
		journal.NewTable,          // the original state of each prepared device, as stored on the node
		tables.NewHealthTable,     // the health conditions of devices
	),

	// The agent waits for the NodeConfig and restores the prepared devices. It then starts the managers, the NRI plugin
	// and the DRA plugin, in that order. The NRI plugin moves prepared devices into a pod when the container runtime
	// starts its sandbox. The DRA plugin publishes ResourceSlices, and serves kubelet's Prepare and Unprepare.
	cell.Invoke(register),
)

// ownKinds returns the driver's own kinds of devices, in the order in which their managers start.
func ownKinds(managers *netmanager.Host, cilium *ciliumvlan.Detector) []device.Kind {
	bindings := &vfio.NodeState{}
	return []device.Kind{
		sriov.Kind(managers, bindings),         // SR-IOV virtual functions (VFs), and their VLANs
		dummy.Kind(),                           // dummy interfaces, for tests
		subinterface.Macvlan(managers, cilium), // macvlan subinterfaces of a shared NIC
		subinterface.IPvlan(managers, cilium),  // ipvlan subinterfaces of a shared NIC
		netdev.Kind(managers, bindings),        // physical NICs
		subinterface.Bridge(managers, cilium),  // ports of a Linux bridge
		subinterface.IPoIB(managers),           // child interfaces of an InfiniBand port
	}
}
