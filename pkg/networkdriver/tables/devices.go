// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package tables defines StateDB tables that several components read. The inventory holds the devices that the device
// managers currently see. The allocations hold the prepared devices, their claims and pods, and the state that is
// needed to release them.
package tables

import (
	"strconv"
	"strings"

	"github.com/cilium/statedb"
	"github.com/cilium/statedb/index"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// DeviceTableName is the name of the inventory table.
const DeviceTableName = "networkdriver-dra-devices"

// DRADevice is a row of the inventory.
type DRADevice struct {
	// Name is the device's name in ResourceSlices ([types.Device.IfName]).
	Name string
	// Manager is the device manager that reports the device.
	Manager types.DeviceManagerType
	// Dev is the device as its manager last scanned it.
	Dev types.Device
}

// IsNodeNIC reports whether the device is an ipvlan parent on which a pod with NET_RAW can pose as the node.
func (d *DRADevice) IsNodeNIC() bool {
	return d.Manager == types.DeviceManagerTypeIPvlan && ptr.Deref(d.Dev.Attrs()["nodeNIC"].BoolValue, false)
}

// TableHeader implements [statedb.TableWritable].
func (d *DRADevice) TableHeader() []string {
	return []string{"Name", "Manager", "KernelIfName"}
}

// TableRow implements [statedb.TableWritable].
func (d *DRADevice) TableRow() []string {
	return []string{d.Name, d.Manager.String(), d.Dev.KernelIfName()}
}

var (
	deviceNameIndex = statedb.Index[*DRADevice, string]{
		Name:       "name",
		FromObject: func(d *DRADevice) index.KeySet { return index.NewKeySet(index.String(d.Name)) },
		FromKey:    index.String,
		FromString: index.FromString,
		Unique:     true,
	}
	deviceManagerIndex = statedb.Index[*DRADevice, types.DeviceManagerType]{
		Name:       "manager",
		FromObject: func(d *DRADevice) index.KeySet { return index.NewKeySet(index.Stringer(d.Manager)) },
		FromKey:    index.Stringer[types.DeviceManagerType],
		FromString: index.FromString,
	}

	// DeviceByName queries the inventory by a device's name.
	DeviceByName = deviceNameIndex.Query
	// DevicesByManager queries the inventory by the device manager.
	DevicesByManager = deviceManagerIndex.Query
)

// DeviceOffered returns the inventory's device for a name in ResourceSlices. For a numbered share, it returns the
// parent.
func DeviceOffered(txn statedb.ReadTxn, devices statedb.Table[*DRADevice], name string) (row *DRADevice, changed <-chan struct{}, found bool) {
	row, _, changed, found = devices.GetWatch(txn, DeviceByName(name))
	if found {
		return row, changed, true
	}
	cut := strings.LastIndexByte(name, '-')
	number, err := strconv.Atoi(name[cut+1:])
	if cut < 0 || err != nil {
		return nil, changed, false
	}
	of, _, ofChanged, found := devices.GetWatch(txn, DeviceByName(name[:cut]))
	if !found {
		return nil, changed, false
	}
	if number >= device.InfoOf(of.Dev).Shares || name != types.NumberedShareName(of.Name, number) {
		return nil, changed, false
	}
	return of, ofChanged, true
}

// NewDeviceTable registers the inventory table.
func NewDeviceTable(db *statedb.DB) (statedb.RWTable[*DRADevice], error) {
	return statedb.NewTable(db, DeviceTableName, deviceNameIndex, deviceManagerIndex)
}
