// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package discovery

import (
	"context"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// JobName returns the name of a device manager's job.
func JobName(manager types.DeviceManagerType) string {
	return "device-manager-" + manager.String()
}

// Configs holds the configuration of the device managers. It is nil when all of them are disabled.
type Configs = concurrency.Watchable[*v2alpha1.CiliumNetworkDriverDeviceManagerConfig]

// Runner runs the device manager of one kind with its current configuration.
type Runner struct {
	device.Kind
	Logger     *slog.Logger
	Inventory  *Inventory
	Supervisor *health.Supervisor
	Configs    *Configs
	// Quarantine returns the reason for each quarantined device, and a channel that is closed when they change.
	Quarantine func() (map[string]string, <-chan struct{})
	// Checked lists the devices that are out of service for a check.
	Checked *concurrency.Watchable[[]string]
	// NewManager creates a manager from its configuration.
	NewManager func(config any) device.Manager
	// scanned is the configuration that the manager's devices and report in the inventory come from.
	scanned concurrency.Watchable[any]
}

// Run keeps the manager running until the context ends, and replaces it when its configuration changes. Without a
// configuration the manager's devices are unpublished, but prepared devices stay prepared. The inventory keeps its
// devices while a manager is replaced, and when run returns.
func (r *Runner) Run(ctx context.Context, health cell.Health) {
	for ctx.Err() == nil {
		wanted, changed := r.Configs.Get()
		config := r.Config(wanted)
		stop := r.start(ctx, health, config)
		for same := true; same; {
			select {
			case <-changed:
				wanted, changed = r.Configs.Get()
				same = reflect.DeepEqual(config, r.Config(wanted))
			case <-ctx.Done():
				same = false
			}
		}
		stop()
	}
}

// start starts a manager. The returned function stops the manager and waits for it.
func (r *Runner) start(ctx context.Context, health cell.Health, config any) (stop func()) {
	if config == nil {
		r.Logger.Info("Device manager is off", "deviceManager", r.Type)
		health.OK("Off")
		r.Inventory.Withdraw(r.Type)
		r.scanned.Set(nil)
		return func() {}
	}
	r.Logger.Info("Device manager is on", "deviceManager", r.Type)
	health.OK("Running")
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	manager := r.NewManager(config)
	snapshots := make(chan types.Snapshot)
	running.Go(panics.Guard(func() { r.publish(ctx, config, snapshots) }))
	var hasPublished atomic.Bool
	running.Go(panics.Guard(func() {
		r.Supervisor.Run(ctx, health, JobName(r.Type), func(ctx context.Context) error {
			err := manager.Run(ctx, func(s types.Snapshot) {
				hasPublished.Store(true)
				select {
				case snapshots <- s:
				case <-ctx.Done():
				}
			})
			// An empty inventory would make the devices of running pods count as missing.
			if r.IsOptional && !hasPublished.Load() {
				r.Inventory.Withdraw(r.Type)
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
func (r *Runner) publish(ctx context.Context, config any, snapshots <-chan types.Snapshot) {
	var last *types.Snapshot
	markScanned := sync.OnceFunc(func() { r.scanned.Set(config) })
	reasons, changed := r.Quarantine()
	checked, checkChanged := r.Checked.Get()
	for {
		select {
		case s := <-snapshots:
			last = &s
		case <-changed:
			before := reasons
			reasons, changed = r.Quarantine()
			if last == nil || maps.Equal(before, reasons) {
				continue
			}
		case <-checkChanged:
			checked, checkChanged = r.Checked.Get()
			if last == nil {
				continue
			}
		case <-ctx.Done():
			return
		}
		r.Inventory.Publish(r.Type, withoutChecked(withoutQuarantined(*last, reasons), checked))
		markScanned()
	}
}

// IsPending reports whether the inventory is still that of an earlier configuration. The channel signals a change.
func (r *Runner) IsPending() (bool, <-chan struct{}) {
	wanted, _ := r.Configs.Get()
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
			s.Skipped[i].Cause = ""
			s.Skipped[i].Of = ""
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

// withoutChecked moves the named devices to the snapshot's skipped devices. It drops the scan's findings for those
// devices, because the check itself moves their interfaces and unbinds their drivers.
func withoutChecked(s types.Snapshot, names []string) types.Snapshot {
	for _, name := range names {
		before := len(s.Devices) + len(s.Skipped)
		s.Devices = slices.DeleteFunc(slices.Clone(s.Devices), func(d types.Device) bool { return d.IfName() == name })
		s.Skipped = slices.DeleteFunc(slices.Clone(s.Skipped), func(d types.Skipped) bool { return d.Device == name })
		if len(s.Devices)+len(s.Skipped) < before {
			s.Skipped = append(s.Skipped, types.Skipped{Device: name, Reason: "a device check is testing it"})
		}
	}
	return s
}
