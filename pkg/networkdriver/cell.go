// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package networkdriver is the network driver's Hive cell: it gives pods the network devices that the scheduler
// allocates to their claims.
//
// Data flows one way. The node config selects the device managers, which fill the inventory. Pools turn the inventory
// into ResourceSlices. kubelet's calls prepare the devices of claims, and the runtime's events move their links into
// the pod's network namespace. After a restart, prepared devices are restored from the node's journal and the claims'
// status. README.md has the order in which to read the code.
package networkdriver

import (
	"log/slog"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/internal/agent"
	"github.com/cilium/networkdriver/internal/agent/ciliumvlan"
	"github.com/cilium/networkdriver/internal/agent/device/dummy"
	"github.com/cilium/networkdriver/internal/agent/device/inventory"
	"github.com/cilium/networkdriver/internal/agent/device/netdev"
	"github.com/cilium/networkdriver/internal/agent/device/sriov"
	"github.com/cilium/networkdriver/internal/agent/device/subinterface"
	"github.com/cilium/networkdriver/internal/agent/journal"
	"github.com/cilium/networkdriver/internal/agent/netmanager"
	"github.com/cilium/networkdriver/internal/kernel/vfio"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Cell is the network driver. [Params] lists what it needs from the application, and [NewDeviceKind] adds a device
// manager to it.
var Cell = cell.Group(cell.Config(defaultConfig), CellWithoutFlags)

// CellWithoutFlags is [Cell] for an application that provides [Config] itself, starting from [DefaultConfig].
var CellWithoutFlags = cell.Module(
	"network-driver",
	"Gives pods real network devices through DRA and NRI",

	// The device kinds. The manager of each kind discovers its devices, sets them up for a claim, and frees them.
	cell.ProvidePrivate(func(managers *netmanager.Host, cilium *ciliumvlan.Node) builtinKindsOut {
		bindings := &vfio.Node{}
		return builtinKinds(
			sriov.Kind(managers, bindings),         // SR-IOV virtual functions (VFs), and their VLANs
			dummy.Kind(),                           // dummy interfaces, for tests
			subinterface.Macvlan(managers, cilium), // macvlan subinterfaces of a shared NIC
			subinterface.IPvlan(managers, cilium),  // ipvlan subinterfaces of a shared NIC
			netdev.Kind(managers, bindings),        // physical NICs
			subinterface.Bridge(managers, cilium),  // ports of a Linux bridge
			subinterface.IPoIB(managers),           // child interfaces of an InfiniBand port
		)
	}),
	// The node's network managers, such as NetworkManager, which the kinds keep off their interfaces.
	cell.ProvidePrivate(func(c Config) *netmanager.Host { return netmanager.New(c.HostRunDir) }),
	// The node's Cilium, whose VLAN filter applies to subinterfaces and bridge ports, but not to VFs.
	cell.ProvidePrivate(func(log *slog.Logger, c Config) *ciliumvlan.Node { return ciliumvlan.New(log, c.CiliumVLANBypass) }),

	// The StateDB tables.
	cell.ProvidePrivate(
		tables.NewDeviceTable,     // the inventory: what the managers see now
		tables.NewAllocationTable, // the prepared devices, each with its claim, its pod and its configuration
		inventory.NewReportTable,  // what each manager has skipped or could not apply
		tables.NewPoolTable,       // the pools as they are published
		journal.NewTable,          // the original state of each prepared device, as stored on the node
		tables.NewHealthTable,     // the health conditions of devices

		statedb.RWTable[*tables.DRAAllocation].ToTable,
	),

	// The DRA plugin publishes the inventory in ResourceSlices, and serves kubelet's Prepare and Unprepare.
	cell.ProvidePrivate(agent.NewDRAPlugin),

	// The NRI plugin moves prepared devices into a pod when the container runtime starts its sandbox, and back.
	cell.ProvidePrivate(agent.NewNRIPlugin),

	// The agent waits for the NodeConfig and restores the prepared devices. It then starts the managers, the NRI plugin
	// and the DRA plugin, in that order.
	cell.Invoke(register),
)
