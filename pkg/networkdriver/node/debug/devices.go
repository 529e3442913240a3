// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package debug

import (
	"cmp"
	"slices"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Device summarizes a device and its use for display.
type Device struct {
	Device  string `json:"device"`
	Manager string `json:"manager"`
	// Pool is the pool that the device was allocated from or is published in, if any.
	Pool string `json:"pool,omitempty"`
	// Claim and Pod are empty for a device that is not prepared.
	Claim string `json:"claim,omitempty"`
	Pod   string `json:"pod,omitempty"`
	// Interface is the name in the pod while the device is attached, else the name on the host.
	Interface string `json:"interface,omitempty"`
	VLAN      int    `json:"vlan,omitempty"`
	// Network is the network that the claim joined. Addresses are the device's addresses in it, in CIDR notation.
	Network   string   `json:"network,omitempty"`
	Addresses []string `json:"addresses,omitempty"`
	// State is Free, Prepared, Attached, Moved, Releasing, Failed, Missing (prepared, but not found by its manager) or
	// NotOffered. A macvlan or ipvlan parent is listed in addition to its subinterfaces, as Free or, if it has reached
	// its limit, as Full.
	State string `json:"state"`
	// Reason explains the states Failed and NotOffered.
	Reason string `json:"reason,omitempty"`
	// Faults lists the causes of the device's health conditions, most severe first. Fault describes them. Both are
	// empty for a healthy device.
	Faults []string `json:"faults,omitempty"`
	Fault  string   `json:"fault,omitempty"`
}

// Devices joins the inventory, the prepared devices and the managers' reports. It treats a missing table as empty.
func Devices(db *statedb.DB) []Device {
	txn := db.ReadTxn()
	devices := []Device{}
	seen := map[string]bool{}
	taken := map[string]int{}
	inventoried := map[string]*tables.DRADevice{}
	for row := range rows[*tables.DRADevice](db, txn, tables.DeviceTableName) {
		inventoried[row.Name] = row
	}
	pools := map[string]string{}
	for row := range rows[*tables.Pool](db, txn, tables.PoolTableName) {
		for _, device := range row.Devices {
			pools[device] = row.Name
		}
	}
	for row := range rows[*tables.DRAAllocation](db, txn, tables.AllocationTableName) {
		seen[row.DeviceName] = true
		taken[row.Inventoried()]++
		d := Device{
			Device: row.DeviceName, Manager: row.Manager.String(), Pool: row.Pool, Claim: row.Claim(),
			Pod: row.ClaimNamespace + "/" + row.PodName, VLAN: row.Config.VLAN(), State: row.Summary(), Reason: row.Error,
		}
		if n := row.Config.InPod(); n != nil {
			d.Network = row.Config.Network
			for _, a := range n.Addresses {
				d.Addresses = append(d.Addresses, a.String())
			}
		}
		known, ok := inventoried[row.Inventoried()]
		switch {
		case row.Attachment != nil:
			d.Interface = row.Attachment.IfName
		case ok:
			d.Interface = known.Dev.KernelIfName()
		case d.State == "Prepared":
			d.State = "Missing"
		}
		devices = append(devices, d)
	}
	for name, row := range inventoried {
		if seen[name] {
			continue
		}
		state := "Free"
		if shares := device.InfoOf(row.Dev).Shares; shares > 0 && taken[name] >= shares {
			state = "Full"
		}
		devices = append(devices, Device{
			Device: name, Manager: row.Manager.String(), Pool: pools[name], Interface: row.Dev.KernelIfName(), State: state,
		})
	}
	for report := range rows[*discovery.Report](db, txn, discovery.ReportTableName) {
		for _, s := range report.Skipped {
			if inventoried[s.Device] != nil {
				continue // The device is already listed, with a health condition.
			}
			devices = append(devices, Device{
				Device: s.Device, Manager: report.Manager.String(), State: "NotOffered", Reason: s.Reason,
			})
		}
	}
	faults := map[string]*tables.DeviceHealth{}
	for row := range rows[*tables.DeviceHealth](db, txn, tables.HealthTableName) {
		faults[row.Device] = row
	}
	for i := range devices {
		if h := faults[devices[i].Device]; h != nil {
			devices[i].Faults = h.Causes()
			devices[i].Fault = h.Message()
		}
	}
	slices.SortFunc(devices, func(a, b Device) int {
		return cmp.Or(cmp.Compare(a.Manager, b.Manager), cmp.Compare(a.Device, b.Device), cmp.Compare(a.Pool, b.Pool))
	})
	return devices
}

// rows returns the rows of a table by its name, because the tables are private to the driver's cell.
func rows[T any](db *statedb.DB, txn statedb.ReadTxn, table string) func(yield func(T) bool) {
	return func(yield func(T) bool) {
		meta := db.GetTable(txn, table)
		if meta == nil {
			return
		}
		for obj := range (statedb.AnyTable{Meta: meta}).All(txn) {
			if row, ok := obj.(T); ok && !yield(row) {
				return
			}
		}
	}
}
