// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import (
	"strings"
	"time"

	"github.com/cilium/statedb"
	"github.com/cilium/statedb/index"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// HealthTableName is the name of the table of devices that are not healthy.
const HealthTableName = "networkdriver-health"

// DeviceHealth is a row of the table of unhealthy devices. A device without a row is healthy. Rows are immutable.
type DeviceHealth struct {
	// Device is the device's name in ResourceSlices.
	Device string
	// Faults lists the active health conditions, in the order of [types.Causes]. It is never empty.
	Faults []DeviceFault
	// Redundant is true for a member of a bond that still has a working member. Its pod is not affected.
	Redundant bool `json:",omitempty"`
}

// DeviceFault is a health condition that has lasted long enough to count.
type DeviceFault struct {
	types.Fault
	// Since is when the condition was first seen.
	Since time.Time
}

// Causes returns the causes, most severe first.
func (h *DeviceHealth) Causes() []string {
	causes := make([]string, len(h.Faults))
	for i, f := range h.Faults {
		causes[i] = string(f.Cause)
	}
	return causes
}

// Message describes the problems for users.
func (h *DeviceHealth) Message() string {
	messages := make([]string, len(h.Faults))
	for i, f := range h.Faults {
		messages[i] = f.Message
	}
	if h.Redundant {
		messages = append(messages, "its bond continues with another member")
	}
	return problem.Join(messages)
}

// TableHeader implements [statedb.TableWritable].
func (h *DeviceHealth) TableHeader() []string {
	return []string{"Device", "Causes", "Since", "Message"}
}

// TableRow implements [statedb.TableWritable].
func (h *DeviceHealth) TableRow() []string {
	return []string{h.Device, strings.Join(h.Causes(), ","), h.Faults[0].Since.Format(time.RFC3339), h.Message()}
}

var healthDeviceIndex = statedb.Index[*DeviceHealth, string]{
	Name:       "device",
	FromObject: func(h *DeviceHealth) index.KeySet { return index.NewKeySet(index.String(h.Device)) },
	FromKey:    index.String,
	FromString: index.FromString,
	Unique:     true,
}

// HealthByDevice queries by a device's name.
var HealthByDevice = healthDeviceIndex.Query

// HealthOf returns the health conditions of a prepared device or of its parent, or nil if both are healthy.
func HealthOf(txn statedb.ReadTxn, faults statedb.Table[*DeviceHealth], a *DRAAllocation) *DeviceHealth {
	for _, name := range []string{a.DeviceName, a.Inventoried()} {
		if row, _, found := faults.Get(txn, HealthByDevice(name)); found {
			return row
		}
	}
	return nil
}

// NewHealthTable registers the table of devices that are not healthy.
func NewHealthTable(db *statedb.DB) (statedb.RWTable[*DeviceHealth], error) {
	return statedb.NewTable(db, HealthTableName, healthDeviceIndex)
}
