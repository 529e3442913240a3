// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/cilium/statedb"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicehealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// taintTimes records when each taint was added. The library that writes slices keeps the API server's timestamp only
// for the last taint of each device.
type taintTimes map[taintKey]*metav1.Time

type taintKey struct {
	pool, device, key, value string
	effect                   resourceapi.DeviceTaintEffect
}

// carry records and returns the time when the taint was added: its time in the parameter before, or now if the taint is
// new.
func (t taintTimes) carry(before taintTimes, pool, device string, taint resourceapi.DeviceTaint, now *metav1.Time,
) *metav1.Time {
	key := taintKey{pool, device, taint.Key, taint.Value, taint.Effect}
	t[key] = cmp.Or(before[key], now)
	return t[key]
}

// timesIn returns the times of the taints in slices.
func timesIn(found []resourceapi.ResourceSlice) taintTimes {
	times := taintTimes{}
	for _, s := range found {
		for _, d := range s.Spec.Devices {
			for _, taint := range d.Taints {
				if taint.TimeAdded != nil {
					times.carry(nil, s.Spec.Pool.Name, d.Name, taint, taint.TimeAdded)
				}
			}
		}
	}
	return times
}

// faultsToPublish returns the health of unhealthy devices by name. It delays a change until [faultInterval] has passed
// since the previous one.
func (p *publisher) faultsToPublish(txn statedb.ReadTxn, watch *statedb.WatchSet) map[string]*tables.DeviceHealth {
	rows, changed := p.faults.AllWatch(txn)
	now := map[string]*tables.DeviceHealth{}
	for row := range rows {
		now[row.Device] = row
	}
	if maps.Equal(now, p.publishedFaults) {
		watch.Add(changed)
		return p.publishedFaults
	}
	if wait := faultInterval - time.Since(p.faultsChangedAt); wait > 0 {
		due := make(chan struct{})
		time.AfterFunc(wait, panics.Guard(func() { close(due) }))
		watch.Add(due)
		return p.publishedFaults
	}
	watch.Add(changed)
	p.publishedFaults = now
	p.faultsChangedAt = time.Now()
	return now
}

// addVanished adds prepared devices that have disappeared from the node, if their taint evicts pods. A taint has an
// effect only while its device is in a slice.
func (p *publisher) addVanished(txn statedb.ReadTxn, assignment pools.Assignment,
	faults map[string]*tables.DeviceHealth, effects map[string]string, configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig,
) {
	for _, name := range slices.Sorted(maps.Keys(faults)) {
		row, _, prepared := p.allocations.Get(txn, tables.AllocationsByDevice(name))
		_, _, there := p.devices.Get(txn, tables.DeviceByName(name))
		if !prepared || there || row.Inventoried() != name || row.ShareID != "" {
			continue
		}
		pool := pools.Governing(configs, row.Pool, row.PreparedDevice)
		if slices.ContainsFunc(devicehealth.Taints(faults[name], effects[pool]), func(t resourceapi.DeviceTaint) bool {
			return t.Effect == resourceapi.DeviceTaintEffectNoExecute
		}) {
			vanished := &tables.DRADevice{Name: name, Manager: row.Manager, Dev: row.PreparedDevice}
			assignment[pool] = append(assignment[pool], vanished)
			slices.SortFunc(assignment[pool], func(a, b *tables.DRADevice) int { return cmp.Compare(a.Name, b.Name) })
		}
	}
}

// unpublishUnusable removes unusable devices from the assignment.
func unpublishUnusable(assignment pools.Assignment, faults map[string]*tables.DeviceHealth) {
	for pool, devices := range assignment {
		devices = slices.DeleteFunc(devices, func(d *tables.DRADevice) bool { return devicehealth.CannotServe(faults[d.Name]) })
		assignment[pool] = devices
		if len(devices) == 0 {
			delete(assignment, pool)
		}
	}
}
