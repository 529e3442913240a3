// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package devicecell wires the agent's part "device". It cannot be in package device, which all of that part imports.
package devicecell

import (
	"context"
	"log/slog"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicehealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
)

// Cell runs a manager for each kind of device, and keeps the tables of the devices and of their health.
var Cell = cell.Module("device", "Finds the devices of the node and watches their health",
	cell.Provide(
		newInventory, // what the managers have found
		newRunners,   // one for each kind, which restarts its manager when the configuration changes
		newManagers,  // unconfigured managers, for the prepared devices
		healthParams, devicehealth.New,
		func() (*discovery.Configs, *Checked, *tuning.Leftovers) {
			return &discovery.Configs{}, &Checked{}, &tuning.Leftovers{}
		},
	),
	cell.Invoke(addJobs),
)

// Kinds is all that the agent knows of the particular kinds of devices.
type Kinds struct {
	// All are in the order in which their managers start.
	All []device.Kind
	// LeaveVLAN restores the VLAN of a device that is about to leave its pod, after silence has succeeded.
	LeaveVLAN func(ctx context.Context, dev types.Device, config types.DeviceConfig, silence func() error) error
	// Permit returns why a device of the pool must not have the configuration.
	Permit func(types.Device, types.DeviceConfig, v2alpha1.CiliumNetworkDriverDevicePoolConfig) error
	// ExamineShare returns the health conditions of a prepared share that its manager does not report.
	ExamineShare func(types.Prepared) ([]types.Fault, error)
	// NotePods gets the node's pods before the restore.
	NotePods func([]*corev1.Pod)
	// DefaultParents returns the devices of the parent default, and IsOn reports whether a share of one is on the NIC of
	// another device.
	DefaultParents func() []string
	IsOn           func(share types.Device, device string) bool
}

// Runners has one runner for each kind.
type Runners []*discovery.Runner

// Managers has a manager of each kind. These discover no devices. They only restore prepared devices and check their
// drift and health.
type Managers []device.Manager

// Checked lists the devices that are out of service for a check.
type Checked struct {
	concurrency.Watchable[[]string]
}

// Other parts provide the following functions.
type (
	// Quarantine returns the reason for each quarantined device, and a channel that is closed at the next change.
	Quarantine func() (map[string]string, <-chan struct{})
	// FailedMembers gets the bond members that cannot pass traffic.
	FailedMembers func(devices sets.Set[string])
	// Examining adds the conditions that arise in pods to those that the managers report.
	Examining func(map[types.DeviceManagerType]types.Examiner) map[types.DeviceManagerType]types.Examiner
)

// shared is what most constructors of this part need.
type shared struct {
	cell.In

	Logger     *slog.Logger
	Tables     wiring.Tables
	Reports    statedb.RWTable[*discovery.Report]
	Kinds      Kinds
	Quarantine Quarantine
}

func newInventory(s shared) *discovery.Inventory {
	return discovery.New(s.Logger, s.Tables.DB, s.Tables.Devices, s.Reports, s.Tables.Allocations)
}

func newRunners(s shared, node types.Node, inventory *discovery.Inventory, supervisor *health.Supervisor,
	configs *discovery.Configs, checked *Checked,
) (runners Runners) {
	node.Logger = s.Logger
	for _, kind := range s.Kinds.All {
		runners = append(runners, &discovery.Runner{
			Kind: kind, NewManager: kind.Start(node), Logger: s.Logger, Inventory: inventory, Supervisor: supervisor,
			Configs: configs, Quarantine: s.Quarantine, Checked: &checked.Watchable,
		})
	}
	return runners
}

func newManagers(runners Runners) (managers Managers) {
	for _, runner := range runners {
		managers = append(managers, runner.NewManager(nil))
	}
	return managers
}

func healthParams(s shared, managers Managers, examining Examining, failed FailedMembers, events wiring.Events,
	metrics *devicehealth.Metrics,
) devicehealth.Params {
	return devicehealth.Params{
		Logger: s.Logger, DB: s.Tables.DB, Table: s.Tables.Faults, Devices: s.Tables.Devices,
		Allocations: s.Tables.Allocations, Reports: s.Reports,
		Examiners: examining(device.Examiners(managers)), ExamineShare: s.Kinds.ExamineShare,
		Pods: devicehealth.Kernel{Logger: s.Logger}, Quarantine: s.Quarantine, FailedMembers: failed,
		Events: events, Metrics: metrics,
	}
}

func addJobs(jobs *wiring.Jobs, t wiring.Tables, inventory *discovery.Inventory, runners Runners,
	monitor *devicehealth.Monitor, leftovers *tuning.Leftovers,
) {
	jobs.Add(
		wiring.Job{Name: "inventory", Needs: phase.Started, Run: wiring.Runs(inventory.Run)},
		wiring.Job{Name: "tuning", Needs: phase.Started, Run: wiring.Loops(leftovers.Run)},
	)
	for _, runner := range runners {
		run := func(ctx context.Context, health cell.Health) error {
			runner.Run(ctx, health)
			return nil
		}
		jobs.Add(wiring.Job{Name: discovery.JobName(runner.Type), Needs: phase.Configured, Run: run, FailsExternally: true})
	}
	awaitDevices := func(ctx context.Context) {
		_, discovered := t.Devices.Initialized(t.DB.ReadTxn())
		if concurrency.Wait(ctx, discovered) {
			jobs.Phases.Complete(phase.Discovered)
		}
		<-ctx.Done()
	}
	jobs.Add(
		wiring.Job{Name: "discovered", Needs: phase.Configured, Run: wiring.Loops(awaitDevices)},
		wiring.Job{Name: "health", Needs: phase.Started, Run: wiring.Runs(monitor.Run)},
	)
}
