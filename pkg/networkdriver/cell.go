// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package networkdriver is the network driver's Hive cell: it gives pods the network devices that the scheduler
// allocates to their claims. This file is the table of contents, and README.md has the order in which to read the rest.
//
// Data flows one way. The node config selects the device managers, which fill the inventory. Pools turn the inventory
// into ResourceSlices. kubelet's calls prepare the devices of claims, and the runtime's events move their links into
// the pod's network namespace. After a restart, prepared devices are restored from the node's journal and the claims'
// status.
package networkdriver

import (
	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicecell"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/node"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
)

// Cell is the network driver. [node.Params] lists what it needs from the application, and [NewDeviceKind] adds a device
// manager to it.
var Cell = cell.Module(
	"network-driver",
	"Gives pods real network devices through DRA and NRI",

	// The flags.
	cell.Config(wiring.DefaultConfig()),

	// The kinds of devices. The manager of each kind discovers its devices, sets them up for a claim, and frees them.
	kindsCell,

	// The StateDB tables.
	cell.ProvidePrivate(
		tables.NewDeviceTable,     // the inventory: what the managers see now
		tables.NewAllocationTable, // the prepared devices, each with its claim, its pod and its configuration
		discovery.NewReportTable,  // what each manager has skipped or could not apply
		tables.NewPoolTable,       // the pools as they are published
		journal.NewTable,          // the original state of each prepared device, as stored on the node
		tables.NewHealthTable,     // the health conditions of devices
	),

	// The agent takes the node's lock, and waits for the NodeConfig. That has the driver's name, which the parts need.
	cell.Provide(node.NewAgent, parts),
	cell.Invoke(func(*node.Agent) {}),
)

// parts returns the four parts. Their jobs stop in the reverse order, so the others outlast the calls from kubelet and
// the container runtime.
func parts() node.Parts {
	return node.Parts{
		// Finds the node's devices, and watches their health.
		devicecell.Cell,

		// Moves a link into a pod, routes and filters its traffic, and holds the containers back until then.
		pod.Cell,

		// Keeps on the node what its pods need there, and reports the node's state.
		node.Cell,

		// Serves kubelet and the container runtime: prepares a claim, attaches its devices, and releases them.
		claim.Cell,
	}
}
