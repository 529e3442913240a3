// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package agent

import (
	"context"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/agent/device/inventory"
	"github.com/cilium/networkdriver/internal/agent/device/kinds"
	"github.com/cilium/networkdriver/internal/util/watchable"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// newManagers returns a runner for each kind of device, and a manager without a configuration for each. The latter
// find no devices; they restore, check and examine the prepared ones.
func (a *Agent) newManagers(log *slog.Logger, state nodeState, devices *inventory.Inventory, configs *managerConfigs,
) (runners []*managerRunner, managers []device.Manager) {
	for _, kind := range kinds.All() {
		runner := &managerRunner{
			Kind: kind, log: log, inventory: devices, supervisor: a.supervisor, configs: configs,
			quarantine: state.quarantine,
			make: kind.Start(types.Node{
				Logger: log, SysfsPath: a.Config.SysfsPath, NetSysctls: a.Config.NetSysctlPath,
				Addresses: a.node.addresses, Prepared: state.prepared, Shared: state.shared, Pools: state.pools.get,
			}),
		}
		runners, managers = append(runners, runner), append(managers, runner.make(nil))
	}
	return runners, managers
}

// managerRooms are the parts of a session that run the device managers.
func managerJobs() (jobs []sessionJob) {
	for i, kind := range kinds.All() {
		jobs = append(jobs, sessionJob{managerJobName(kind.Type), func(s *session, ctx context.Context, health cell.Health) error {
			return s.manage(ctx, health, s.managers[i])
		}, true})
	}
	return jobs
}

// managerPart is what the manager is called in messages.
func managerJobName(manager types.DeviceManagerType) string {
	return "device-manager-" + manager.String()
}

// managerConfigs is what the device managers are told to do, nil when all of them are off.
type managerConfigs = watchable.Value[*v2alpha1.CiliumNetworkDriverDeviceManagerConfig]

// managerRunner runs the device manager of one kind as it is configured.
type managerRunner struct {
	device.Kind
	log        *slog.Logger
	inventory  *inventory.Inventory
	supervisor *supervisor
	configs    *managerConfigs
	// quarantine says why devices must not be offered, and when that is otherwise.
	quarantine func() (map[string]string, <-chan struct{})
	// make is what [types.Kind.Start] returned.
	make func(config any) device.Manager
}

// run keeps the manager running until the context ends, and makes a new one when its configuration is another than
// before. Without a configuration the manager's devices are withdrawn; those that are prepared keep their allocation
// rows. Between two managers, and after the last one, the inventory stays.
func (r *managerRunner) run(ctx context.Context, health cell.Health) {
	for ctx.Err() == nil {
		wanted, changed := r.configs.Get()
		config := r.Config(wanted)
		stop := r.start(ctx, health, config)
		for same := true; same; {
			select {
			case <-changed:
				wanted, changed = r.configs.Get()
				same = reflect.DeepEqual(config, r.Config(wanted))
			case <-ctx.Done():
				same = false
			}
		}
		stop()
	}
}

// start starts a manager, and returns what ends it and waits for it.
func (r *managerRunner) start(ctx context.Context, health cell.Health, config any) (stop func()) {
	if config == nil {
		r.log.Info("Device manager is off", "deviceManager", r.Type)
		health.OK("Off")
		r.inventory.Withdraw(r.Type)
		return func() {}
	}
	r.log.Info("Device manager is on", "deviceManager", r.Type)
	health.OK("Running")
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	manager := r.make(config)
	snapshots := make(chan types.Snapshot)
	running.Go(func() { r.publish(ctx, snapshots) })
	running.Go(func() {
		r.supervisor.run(ctx, health, managerJobName(r.Type), func(ctx context.Context) error {
			return manager.Run(ctx, func(s types.Snapshot) {
				select {
				case snapshots <- s:
				case <-ctx.Done():
				}
			})
		})
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// publish publishes the newest snapshot without what is quarantined, until the context ends.
func (r *managerRunner) publish(ctx context.Context, snapshots <-chan types.Snapshot) {
	var last *types.Snapshot
	reasons, changed := r.quarantine()
	for {
		select {
		case s := <-snapshots:
			last = &s
		case <-changed:
			before := reasons
			if reasons, changed = r.quarantine(); last == nil || maps.Equal(before, reasons) {
				continue
			}
		case <-ctx.Done():
			return
		}
		r.inventory.Publish(r.Type, withoutQuarantined(*last, reasons))
	}
}

// withoutQuarantined skips the devices for which there is a reason.
func withoutQuarantined(s types.Snapshot, reasons map[string]string) types.Snapshot {
	s.Skipped = slices.Clone(s.Skipped)
	for i, skipped := range s.Skipped {
		if reasons[skipped.Device] != "" {
			// The inventory keeps what has a fault, which a claim may tolerate. This nobody may have.
			s.Skipped[i].Cause, s.Skipped[i].Of = "", ""
		}
	}
	s.Devices = slices.DeleteFunc(slices.Clone(s.Devices), func(dev types.Device) bool {
		why := reasons[dev.IfName()]
		if why != "" {
			s.Skipped = append(s.Skipped, types.Skipped{Device: dev.IfName(), Reason: "quarantined: " + why})
		}
		return why != ""
	})
	return s
}
