// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package node is the agent's part "node". [NewAgent] builds what runs before the node has a NodeConfig: the watches,
// the node's lock and the controller. The first NodeConfig gives the driver's name, and the controller then has the
// [Parts] built, in a Hive of their own; see session.go.
package node

import (
	"log/slog"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/usage"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/conformance"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicecell"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/devicecheck"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/footprint"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodeconfig"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podhealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/drops"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/xdpguard"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
)

// Cell has those components of this part that need the driver's name.
var Cell = cell.Module("node", "Keeps the node clean and reports its state",
	cell.Provide(
		describeNode, // what a device manager knows of the node
		newFootprint, // what pods need on the node itself
		testerParams, // the check of a free device
	),
	cell.Invoke(followMetrics, addJobs),
)

// described has what a device manager may ask.
type described struct {
	cell.In

	Config    wiring.Config
	Usage     usage.State
	Node      *nodeconfig.NodeWatcher
	GUIDs     ipam.GUIDBlocks
	Survey    *drift.Survey
	Configs   *discovery.Configs
	Leftovers *tuning.Leftovers
}

func describeNode(d described) types.Node {
	sriovConfig := func() *v2alpha1.SRIOVDeviceManagerConfig {
		if config, _ := d.Configs.Get(); config != nil {
			return config.SRIOV
		}
		return nil
	}
	return types.Node{
		SysfsPath: d.Config.SysfsPath, NetSysctls: d.Config.NetSysctlPath, JournalDir: d.Config.JournalDir,
		TalosLeasesVFs: netmanager.RunsTalos() && !d.Config.TalosDefaultDHCPOff,
		Addresses:      d.Node.Addresses, Cordoned: d.Node.Cordoned.Get,
		Prepared: d.Usage.Prepared, InUse: d.Usage.InUse, Shared: d.Usage.Shared, Pods: d.Usage.Pods,
		PreparedShares: d.Usage.PreparedShares, Pools: d.Usage.Pools.Get, SRIOV: sriovConfig,
		ReserveGUIDs: d.GUIDs.Reserve, Leftovers: d.Leftovers, LastChange: d.Survey.LastChange,
	}
}

func newFootprint(log *slog.Logger, config wiring.Config, t wiring.Tables, phases *phase.Tracker,
	managers devicecell.Managers, manager *allocation.Manager, guard *xdpguard.Guard, rules pod.Rules,
) *footprint.Owner {
	return footprint.New(footprint.Params{
		Logger: log, DB: t.DB, Allocations: t.Allocations, Complete: phases.Reached(phase.Compared),
		Remarks: manager.Executor, Sysctls: config.NetSysctlPath, Managers: managers,
		XDP: guard, FilteredPods: rules.PodsWithoutXDP, GapsChanged: manager.RulesChanged,
	})
}

func testerParams(log *slog.Logger, config wiring.Config, t wiring.Tables, managers devicecell.Managers,
	checked *devicecell.Checked, manager *allocation.Manager, records *journal.Journal, mover *links.Mover,
) devicecheck.Params {
	return devicecheck.Params{
		Logger: log, DB: t.DB, Devices: t.Devices, Faults: t.Faults, Managers: managers,
		Admission: manager.Admission, Executor: manager.Executor, Journal: records, HostIndex: mover.HostIndex,
		OpenNode:  func() (devicecheck.OpenedNode, error) { return conformance.NewHost(log, config.SysfsPath, mover) },
		Unpublish: checked.Set, NoRebind: !config.MayRebind(),
	}
}

// followMetrics gives their sources to the metrics that were registered before the session.
func followMetrics(m *metrics, t wiring.Tables, managers devicecell.Managers, writer *claimstatus.Writer,
	dropped *drops.Monitor, pods *consumers.Checker,
) {
	m.vlanDrops.Follow(managers)
	m.pods.Follow(podhealth.Sources{
		DB: t.DB, Allocations: t.Allocations, Faults: t.Faults, Causes: writer.Causes,
		SilentGateway: dropped.SilentGateway, Administers: pods.Administers,
	})
}

func addJobs(jobs *wiring.Jobs, owner *footprint.Owner) {
	jobs.Add(wiring.Job{Name: "footprint", Needs: phase.Restored, Run: wiring.Loops(owner.Run)})
}
