// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"log/slog"
	"maps"
	"reflect"
	"sync"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/device/dummy"
	"github.com/cilium/networkdriver/internal/agent/device/inventory"
	"github.com/cilium/networkdriver/internal/agent/device/netdev"
	"github.com/cilium/networkdriver/internal/agent/device/sriov"
	"github.com/cilium/networkdriver/internal/agent/device/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// kinds are the kinds of device that the driver has managers for.
var kinds = []types.Kind{
	sriov.Kind(),
	dummy.Kind(),
	subinterface.Macvlan(),
	subinterface.IPvlan(),
	netdev.Kind(),
}

// managerRooms are the parts of a session that run the device managers.
func managerRooms() (rooms []room) {
	for i, kind := range kinds {
		rooms = append(rooms, room{managerPart(kind.Type), func(s *session, ctx context.Context, health cell.Health) error {
			return s.manage(ctx, health, s.managers[i])
		}, true})
	}
	return rooms
}

// managerPart is what the manager is called in messages.
func managerPart(manager types.DeviceManagerType) string { return "device-manager-" + manager.String() }

// managerConfigs is what the device managers are told to do, nil when all of them are off.
type managerConfigs = current[*v2alpha1.CiliumNetworkDriverDeviceManagerConfig]

// managerRunner runs the device manager of one kind as it is configured.
type managerRunner struct {
	types.Kind
	log       *slog.Logger
	inventory *inventory.Inventory
	parts     *parts
	configs   *managerConfigs
	// quarantine says why devices must not be offered, and when that is otherwise.
	quarantine func() (map[string]string, <-chan struct{})
	// make is what [types.Kind.Start] returned.
	make func(config any) types.DeviceManager
}

// run keeps the manager running until the context ends, and makes a new one when its configuration is another than
// before. Without a configuration the manager's devices are withdrawn; those that are prepared keep their allocation
// rows. Between two managers, and after the last one, the inventory stays.
func (r *managerRunner) run(ctx context.Context, health cell.Health) {
	for ctx.Err() == nil {
		wanted, changed := r.configs.get()
		config := r.Config(wanted)
		stop := r.start(ctx, health, config)
		for same := true; same; {
			select {
			case <-changed:
				wanted, changed = r.configs.get()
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
		r.parts.keep(ctx, health, managerPart(r.Type), func(ctx context.Context) error {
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
