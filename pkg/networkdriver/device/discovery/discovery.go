// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package discovery maintains the table of the devices that the device managers report. A scan cannot see everything
// about a device whose interface is in a pod, so the inventory completes such a device from its row in the table of
// prepared devices.
package discovery

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"

	"github.com/cilium/statedb"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Inventory writes the device table and the table of reports.
//
// The device table is initialized once [Inventory.Expect] has named the managers and each of them has published a
// snapshot or was withdrawn. Readers that need the complete inventory wait for that.
type Inventory struct {
	log         *slog.Logger
	db          *statedb.DB
	devices     statedb.RWTable[*tables.DRADevice]
	reports     statedb.RWTable[*Report]
	allocations statedb.Table[*tables.DRAAllocation]

	// A write transaction on the device table guards the following fields.

	// managers holds the last snapshot of each manager. rejected holds the rejected devices that were already logged.
	managers map[types.DeviceManagerType]*snapshot
	rejected map[types.DeviceManagerType]*logging.Problems[types.Skipped]
	// waiting has an entry for each expected manager that has not published yet. The entry is the function that
	// completes the manager's table initializer.
	waiting map[types.DeviceManagerType]func(statedb.WriteTxn)
	// expected completes the initializer that blocks the table until the managers are known.
	expected func(statedb.WriteTxn)
}

// snapshot is a manager's last snapshot, before prepared state was merged in.
type snapshot struct {
	types.Snapshot
	byName map[string]types.Device
	// clashes is true if a device was rejected because another manager has a device with the same name.
	clashes bool
	// rejected are the devices that the inventory itself left out.
	rejected []types.Skipped
}

// New returns an inventory without managers. The device table is not initialized before [Inventory.Expect].
func New(log *slog.Logger, db *statedb.DB, devices statedb.RWTable[*tables.DRADevice], reports statedb.RWTable[*Report],
	allocations statedb.Table[*tables.DRAAllocation]) *Inventory {
	i := &Inventory{
		log:         log,
		db:          db,
		devices:     devices,
		reports:     reports,
		allocations: allocations,
		managers:    map[types.DeviceManagerType]*snapshot{},
		rejected:    map[types.DeviceManagerType]*logging.Problems[types.Skipped]{},
		waiting:     map[types.DeviceManagerType]func(statedb.WriteTxn){},
	}
	txn := db.WriteTxn(devices)
	i.expected = devices.RegisterInitializer(txn, "device managers") // No manager can have this name.
	txn.Commit()
	return i
}

// Expect names the managers that will publish. Call it once, even if there are none.
func (i *Inventory) Expect(managers ...types.DeviceManagerType) {
	txn := i.db.WriteTxn(i.devices)
	defer txn.Abort()
	for _, m := range managers {
		_, published := i.managers[m]
		_, waiting := i.waiting[m]
		if !published && !waiting {
			i.waiting[m] = i.devices.RegisterInitializer(txn, m.String())
		}
	}
	i.expected(txn)
	txn.Commit()
}

// Publish replaces the manager's inventory with the snapshot. It writes the rows that changed and deletes the rows of
// missing devices, except for devices that are skipped because of a health condition. It does not touch other managers'
// rows.
func (i *Inventory) Publish(manager types.DeviceManagerType, s types.Snapshot) {
	txn := i.db.WriteTxn(i.devices, i.reports)
	defer txn.Abort()

	i.managers[manager] = &snapshot{Snapshot: s}
	i.apply(txn, manager)
	i.applyClashing(txn, manager)
	i.markInitialized(txn, manager)
	txn.Commit()
}

// Withdraw removes the devices and the report of a manager that is disabled or has failed.
func (i *Inventory) Withdraw(manager types.DeviceManagerType) {
	txn := i.db.WriteTxn(i.devices, i.reports)
	defer txn.Abort()

	i.managers[manager] = &snapshot{}
	i.apply(txn, manager)
	delete(i.managers, manager)
	i.reports.Delete(txn, &Report{Manager: manager})
	i.applyClashing(txn, manager)
	i.markInitialized(txn, manager)
	txn.Commit()
}

// markInitialized completes the manager's table initializer.
func (i *Inventory) markInitialized(txn statedb.WriteTxn, manager types.DeviceManagerType) {
	if done, ok := i.waiting[manager]; ok {
		done(txn)
		delete(i.waiting, manager)
	}
}

// applyClashing retries the devices of other managers that were rejected for a duplicate name, which may be free now.
func (i *Inventory) applyClashing(txn statedb.WriteTxn, manager types.DeviceManagerType) {
	for other, s := range i.managers {
		if other != manager && s.clashes {
			i.apply(txn, other)
		}
	}
}

// apply updates the manager's rows and report to match its last snapshot.
func (i *Inventory) apply(txn statedb.WriteTxn, manager types.DeviceManagerType) {
	s := i.managers[manager]
	s.byName = make(map[string]types.Device, len(s.Devices))
	s.clashes = false
	s.rejected = nil
	prepared := i.prepared(txn, manager)

	for _, dev := range s.Devices {
		name := device.InfoOf(dev).Name
		row, _, found := i.devices.Get(txn, tables.DeviceByName(name))
		switch {
		case len(validation.IsDNS1123Label(name)) > 0:
			s.reject(fmt.Sprintf("%.63q", name), "the name is not a DNS label: at most 63 lower case letters, digits and '-', with a letter or digit at both ends")
			continue
		case s.byName[name] != nil:
			s.reject(name, fmt.Sprintf("device manager %s reports two devices of this name", manager))
			continue
		case found && row.Manager != manager:
			s.reject(name, fmt.Sprintf("device manager %s already has a device of this name", row.Manager))
			s.clashes = true
			continue
		}
		s.byName[name] = dev
		if p := prepared[name]; p != nil {
			dev = dev.Merge(p)
		}
		i.write(txn, row, &tables.DRADevice{Name: name, Manager: manager, Dev: dev})
	}

	// An unhealthy device keeps its last row, so that the publisher can taint it.
	faulty := map[string]bool{}
	for _, skipped := range s.Skipped {
		faulty[skipped.Device] = skipped.Cause != ""
	}
	var gone []*tables.DRADevice
	for row := range i.devices.List(txn, tables.DevicesByManager(manager)) {
		if s.byName[row.Name] == nil && !faulty[row.Name] {
			gone = append(gone, row)
		}
	}
	for _, row := range gone {
		i.devices.Delete(txn, row)
	}

	report := &Report{
		Manager:  manager,
		Devices:  len(s.byName),
		Skipped:  slices.Concat(s.Skipped, s.rejected),
		Problems: s.Problems,
		PFs:      s.PFs,
	}
	if old, _, found := i.reports.Get(txn, ReportByManager(manager)); !found || !reflect.DeepEqual(old, report) {
		i.reports.Insert(txn, report)
	}
	if i.rejected[manager] == nil {
		i.rejected[manager] = &logging.Problems[types.Skipped]{}
	}
	for _, r := range i.rejected[manager].Replace(s.rejected...) {
		i.log.Error("Device left out of the inventory",
			slog.String("device", r.Device), slog.String("deviceManager", manager.String()), slog.String("reason", r.Reason))
	}
}

func (s *snapshot) reject(device, reason string) {
	s.rejected = append(s.rejected, types.Skipped{Device: device, Reason: reason})
}

// write skips unchanged rows, so that watchers of the table do not wake up.
func (i *Inventory) write(txn statedb.WriteTxn, old, row *tables.DRADevice) {
	if old == nil || !reflect.DeepEqual(old.Dev, row.Dev) {
		i.devices.Insert(txn, row)
	}
}

// prepared returns the prepared devices of the manager by name.
func (i *Inventory) prepared(txn statedb.ReadTxn, manager types.DeviceManagerType) map[string]types.Device {
	prepared := map[string]types.Device{}
	for row := range i.allocations.All(txn) {
		if row.Manager == manager && prepared[row.DeviceName] == nil {
			prepared[row.DeviceName] = row.PreparedDevice
		}
	}
	return prepared
}

// Run watches the prepared devices until the context ends, and merges each change into the inventory. After a restart,
// a manager may publish before its prepared devices are restored. A released device reverts to the result of the scan.
func (i *Inventory) Run(ctx context.Context) error {
	txn := i.db.WriteTxn(i.allocations)
	changes, err := i.allocations.Changes(txn)
	txn.Commit()
	if err != nil {
		return fmt.Errorf("follow table %s: %w", tables.AllocationTableName, err)
	}
	defer changes.Close()
	for {
		names := map[string]struct{}{}
		seq, watch := changes.Next(i.db.ReadTxn())
		for change := range seq {
			names[change.Object.DeviceName] = struct{}{}
		}
		if len(names) > 0 {
			i.merge(names)
		}
		if !concurrency.Wait(ctx, watch) {
			return nil
		}
	}
}

// merge merges prepared state into the named devices.
func (i *Inventory) merge(names map[string]struct{}) {
	txn := i.db.WriteTxn(i.devices)
	defer txn.Abort()
	for name := range names {
		row, _, found := i.devices.Get(txn, tables.DeviceByName(name))
		if !found {
			continue
		}
		dev := i.managers[row.Manager].byName[name]
		if dev == nil {
			continue // the device is unhealthy and keeps its last row
		}
		prepared := false
		for allocation := range i.allocations.List(txn, tables.AllocationsByDevice(name)) {
			if allocation.Manager == row.Manager {
				dev = dev.Merge(allocation.PreparedDevice)
				prepared = true
				break
			}
		}
		if !prepared && !dev.Link().IsZero() && dev.KernelIfName() == "" && row.Dev.KernelIfName() != "" {
			// The snapshot was taken while the interface was in the pod, and a new snapshot will follow. Keep the row
			// until then, or every pod that exits would cause two writes of the ResourceSlice.
			continue
		}
		i.write(txn, row, &tables.DRADevice{Name: name, Manager: row.Manager, Dev: dev})
	}
	txn.Commit()
}
