// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/cilium/statedb"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

const (
	// reportInterval is the longest time between two reports. Kubelet considers a device's health unknown after 30
	// seconds without a report.
	reportInterval = 20 * time.Second
	// reportPause is the shortest time between two reports, so that a burst of changes causes only one.
	reportPause = time.Second
)

// Health checks the health of devices.
type Health interface {
	// Look queries the kernel and returns when the health table is up to date. unknown maps the name of each device
	// that could not be checked to the reason. An error means that the result for any device may be incomplete.
	Look(ctx context.Context) (unknown map[string]error, _ error)
}

// reporter reports the health of prepared devices to kubelet, which shows it in the pods' status.
type reporter struct {
	db          *statedb.DB
	allocations statedb.Table[*tables.DRAAllocation]
	faults      statedb.Table[*tables.DeviceHealth]
	health      Health
	node        string
}

func newReporter(p Params) *reporter {
	return &reporter{p.DB, p.Allocations, p.Faults, p.Health, p.Config.NodeName}
}

// run queries the kernel and reports, immediately and then every [reportInterval], until the context is done. If the
// query fails it sends no report, so that kubelet eventually marks the health as unknown. If no device is prepared, the
// report is empty.
func (r *reporter) run(ctx context.Context, reports chan<- kubeletplugin.DeviceHealthReport) {
	defer panics.Contain() // kubeletplugin starts the goroutine
	for ctx.Err() == nil {
		interval, cancel := context.WithTimeout(ctx, reportInterval)
		if unknown, err := r.health.Look(interval); err == nil {
			r.follow(interval, unknown, reports)
		} else { // the health checker logs its own errors
			_, watch := r.report(nil)
			awaitChange(interval, watch)
		}
		cancel()
	}
}

// follow sends a report, and another whenever its content changes. With devices of unknown health, it returns at the
// first change instead, so that they are checked again.
func (r *reporter) follow(ctx context.Context, unknown map[string]error, reports chan<- kubeletplugin.DeviceHealthReport) {
	same := func(a, b kubeletplugin.DeviceHealth) bool { a.LastUpdated = b.LastUpdated; return a == b }
	var last *kubeletplugin.DeviceHealthReport
	for ctx.Err() == nil && (last == nil || len(unknown) == 0) {
		report, watch := r.report(unknown)
		if last == nil || !slices.EqualFunc(last.Devices, report.Devices, same) {
			select {
			case reports <- report:
			case <-ctx.Done():
			}
		}
		last = &report
		awaitChange(ctx, watch)
	}
}

func awaitChange(ctx context.Context, watch *statedb.WatchSet) {
	concurrency.Sleep(ctx, reportPause)
	_, _ = watch.Wait(ctx, debounceTime)
}

// report returns the health of the prepared devices, and a watch set that fires when it may have changed.
func (r *reporter) report(unknown map[string]error) (kubeletplugin.DeviceHealthReport, *statedb.WatchSet) {
	txn := r.db.ReadTxn()
	watch := statedb.NewWatchSet()
	allocations, allocationsChanged := r.allocations.AllWatch(txn)
	_, faultsChanged := r.faults.AllWatch(txn)
	watch.Add(allocationsChanged, faultsChanged)
	now := time.Now()
	var report kubeletplugin.DeviceHealthReport
	for row := range allocations {
		device := kubeletplugin.DeviceHealth{
			PoolName: pools.Name(r.node, row.Pool), DeviceName: row.Published(),
			Health: kubeletplugin.HealthStatusHealthy, LastUpdated: now,
		}
		h := tables.HealthOf(txn, r.faults, row)
		if row.ShareID != "" {
			// Kubelet does not distinguish the shares of a device, so report the shared device itself, once.
			if slices.ContainsFunc(report.Devices, func(d kubeletplugin.DeviceHealth) bool {
				return d.PoolName == device.PoolName && d.DeviceName == device.DeviceName
			}) {
				continue
			}
			h = r.sharedHealth(txn, row)
		}
		if h != nil && h.Redundant {
			device.Message = h.Message()
		} else if h != nil {
			device.Health = kubeletplugin.HealthStatusUnhealthy
			device.Message = h.Message()
		} else if err := unknown[row.Inventoried()]; err != nil {
			device.Health = kubeletplugin.HealthStatusUnknown
			device.Message = err.Error()
		}
		report.Devices = append(report.Devices, device)
	}
	slices.SortFunc(report.Devices, func(a, b kubeletplugin.DeviceHealth) int {
		return cmp.Or(cmp.Compare(a.PoolName, b.PoolName), cmp.Compare(a.DeviceName, b.DeviceName))
	})
	return report, watch
}

// sharedHealth returns the health of the parent or the PF of which the row has a share.
func (r *reporter) sharedHealth(txn statedb.ReadTxn, row *tables.DRAAllocation) *tables.DeviceHealth {
	if row.Config.PFShare == nil {
		h, _, _ := r.faults.Get(txn, tables.HealthByDevice(row.Inventoried()))
		return h
	}
	use := pools.Use{Prepared: statedb.Collect(r.allocations.All(txn)), Faults: map[string]*tables.DeviceHealth{}}
	for h := range r.faults.All(txn) {
		use.Faults[h.Device] = h
	}
	return use.PFHealth(row.Pool, row.Published())
}
