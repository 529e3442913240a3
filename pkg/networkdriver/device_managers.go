// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cilium/hive/cell"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// newManagers returns a runner and an unconfigured manager for each kind of device. Unconfigured managers discover no
// devices. They only restore prepared devices and check their drift and health.
func (a *agent) newManagers(log *slog.Logger, state nodeState, devices *discovery.Inventory, configs *managerConfigs,
) (runners []*managerRunner, managers []device.Manager) {
	for _, kind := range a.kinds {
		runner := &managerRunner{
			Kind: kind, log: log, inventory: devices, supervisor: a.supervisor, configs: configs,
			quarantine: state.quarantine, checked: &a.checks.devices,
			make: kind.Start(types.Node{
				Logger: log, SysfsPath: a.Config.SysfsPath, NetSysctls: a.Config.NetSysctlPath,
				Addresses: a.node.addresses, Prepared: state.prepared, Shared: state.shared, Pools: state.pools.get,
				PreparedShares: state.preparedShares, ReserveGUIDs: a.guids.Reserve,
				Cordoned: a.node.cordoned.Get, Pods: state.pods, JournalDir: a.Config.JournalDir,
				LastChange: a.survey.LastChange, TalosLeasesVFs: runsTalos() && !a.Config.TalosDefaultDHCPOff,
			}),
		}
		runners, managers = append(runners, runner), append(managers, runner.make(nil))
	}
	return runners, managers
}

// managerJobs returns one session job for each device manager.
func managerJobs(kinds []device.Kind) (jobs []sessionJob) {
	for i, kind := range kinds {
		jobs = append(jobs, sessionJob{managerJobName(kind.Type), func(s *session, ctx context.Context, health cell.Health) error {
			return s.manage(ctx, health, s.managers[i])
		}, true})
	}
	return jobs
}

const managerJobPrefix = "device-manager-"

// managerJobName returns the name of a device manager's job.
func managerJobName(manager types.DeviceManagerType) string {
	return managerJobPrefix + manager.String()
}

// managerConfigs holds the configuration of the device managers. It is nil when all of them are disabled.
type managerConfigs = concurrency.Watchable[*v2alpha1.CiliumNetworkDriverDeviceManagerConfig]

// managerRunner runs the device manager of one kind with its current configuration.
type managerRunner struct {
	device.Kind
	log        *slog.Logger
	inventory  *discovery.Inventory
	supervisor *supervisor
	configs    *managerConfigs
	// quarantine returns the reason for each quarantined device, and a channel that is closed when they change.
	quarantine func() (map[string]string, <-chan struct{})
	// checked lists the devices that are out of service for a check.
	checked *concurrency.Watchable[[]string]
	// make creates a manager from its configuration.
	make func(config any) device.Manager
	// scanned is the configuration that the manager's devices and report in the inventory come from.
	scanned concurrency.Watchable[any]
}

// run keeps the manager running until the context ends, and replaces it when its configuration changes. Without a
// configuration the manager's devices are unpublished, but prepared devices stay prepared. The inventory keeps its
// devices while a manager is replaced, and when run returns.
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

// start starts a manager. The returned function stops the manager and waits for it.
func (r *managerRunner) start(ctx context.Context, health cell.Health, config any) (stop func()) {
	if config == nil {
		r.log.Info("Device manager is off", "deviceManager", r.Type)
		health.OK("Off")
		r.inventory.Withdraw(r.Type)
		r.scanned.Set(nil)
		return func() {}
	}
	r.log.Info("Device manager is on", "deviceManager", r.Type)
	health.OK("Running")
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	manager := r.make(config)
	snapshots := make(chan types.Snapshot)
	running.Go(panics.Guard(func() { r.publish(ctx, config, snapshots) }))
	var hasPublished atomic.Bool
	running.Go(panics.Guard(func() {
		r.supervisor.run(ctx, health, managerJobName(r.Type), func(ctx context.Context) error {
			err := manager.Run(ctx, func(s types.Snapshot) {
				hasPublished.Store(true)
				select {
				case snapshots <- s:
				case <-ctx.Done():
				}
			})
			// An empty inventory would make the devices of running pods count as missing.
			if r.IsOptional && !hasPublished.Load() {
				r.inventory.Withdraw(r.Type)
				r.scanned.Set(config)
			}
			return err
		})
	}))
	return func() {
		cancel()
		running.Wait()
	}
}

// publish publishes each new snapshot, without the quarantined and the checked devices, until the context ends.
func (r *managerRunner) publish(ctx context.Context, config any, snapshots <-chan types.Snapshot) {
	var last *types.Snapshot
	markScanned := sync.OnceFunc(func() { r.scanned.Set(config) })
	reasons, changed := r.quarantine()
	checked, checkChanged := r.checked.Get()
	for {
		select {
		case s := <-snapshots:
			last = &s
		case <-changed:
			before := reasons
			if reasons, changed = r.quarantine(); last == nil || maps.Equal(before, reasons) {
				continue
			}
		case <-checkChanged:
			if checked, checkChanged = r.checked.Get(); last == nil {
				continue
			}
		case <-ctx.Done():
			return
		}
		r.inventory.Publish(r.Type, withoutChecked(withoutQuarantined(*last, reasons), checked))
		markScanned()
	}
}

// isPending reports whether the inventory is still that of an earlier configuration. The channel signals a change.
func (r *managerRunner) isPending() (bool, <-chan struct{}) {
	wanted, _ := r.configs.Get()
	scanned, changed := r.scanned.Get()
	return !reflect.DeepEqual(r.Config(wanted), scanned), changed
}

// withoutQuarantined moves the devices that are listed in reasons to the snapshot's skipped devices.
func withoutQuarantined(s types.Snapshot, reasons map[string]string) types.Snapshot {
	s.Skipped = slices.Clone(s.Skipped)
	for i, skipped := range s.Skipped {
		if reasons[skipped.Device] != "" {
			// The inventory publishes an unhealthy device with a taint, which a claim can tolerate. Clear the cause,
			// because no claim may get a quarantined device.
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

// runsTalos asks the kernel, because VFs may be created before the agent has read its Node.
func runsTalos() bool {
	var name unix.Utsname
	return unix.Uname(&name) == nil && strings.HasSuffix(unix.ByteSliceToString(name.Release[:]), "-talos")
}
