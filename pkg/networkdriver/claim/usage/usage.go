// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package usage answers who uses the node's devices, from the agent's tables, so that the components which
// ask need not know those tables. It also keeps the owner files of NICs in line with the prepared devices.
package usage

import (
	"log/slog"
	"maps"
	"path"
	"slices"

	"github.com/cilium/statedb"
	"github.com/vishvananda/netlink"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/numa"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// State has the agent's tables and the configured pools. Any goroutine may use it.
type State struct {
	NodeName    string
	DB          *statedb.DB
	Devices     statedb.Table[*tables.DRADevice]
	Allocations statedb.Table[*tables.DRAAllocation]
	Reports     statedb.Table[*discovery.Report]
	Faults      statedb.Table[*tables.DeviceHealth]
	Entries     statedb.Table[*journal.Entry]
	Pools       *pools.Applied
	// DefaultParents returns the devices of the parent default, and IsOn reports whether a share of one is on the NIC of
	// another device.
	DefaultParents func() []string
	IsOn           func(share types.Device, device string) bool
}

// Held returns the devices in the journal, without their manager's data. The journal records only one claim for each
// device, so Held adds the prepared devices of any other claim.
func (s State) Held() []*tables.DRAAllocation {
	var rows []*tables.DRAAllocation
	for e := range s.Entries.All(s.DB.ReadTxn()) {
		row := e.Row(nil)
		if !e.Committed {
			row.Advance(tables.BeginRelease)
		}
		rows = append(rows, row)
	}
	for row := range s.Allocations.All(s.DB.ReadTxn()) {
		if !slices.ContainsFunc(rows, func(r *tables.DRAAllocation) bool {
			return r.DeviceName == row.DeviceName && r.ClaimUID == row.ClaimUID
		}) {
			rows = append(rows, row)
		}
	}
	return rows
}

// SharedSegment reports whether two sets of pools share an L2 segment, based on the node's devices.
func (s State) SharedSegment(some, others []string) string {
	txn := s.DB.ReadTxn()
	rows := statedb.Collect(s.Allocations.All(txn))
	assignment, _ := pools.Assign(statedb.ToSeq(s.Devices.All(txn)), slices.Values(rows), s.Pools.Get())
	table := l2segment.NewTable()
	table.Set(s.NodeName, assignment.PFsWithWishes(s.Pools.Merged.Load(), rows...))
	return table.Between(some, others)
}

// Governing is [pools.Governing] for a device that is prepared, or about to be.
func (s State) Governing(row *tables.DRAAllocation) string {
	if d, _, found := s.Devices.Get(s.DB.ReadTxn(), tables.DeviceByName(row.Inventoried())); found {
		return pools.Governing(s.Pools.Get(), row.Pool, d.Dev)
	}
	return row.Pool
}

// Prepared reports whether a device is prepared for a claim.
func (s State) Prepared(device string) bool {
	for range s.Allocations.List(s.DB.ReadTxn(), tables.AllocationsByDevice(device)) {
		return true
	}
	return false
}

// InUse reports whether a device is prepared, and is in its pod or has yet to enter it. A device whose last step
// has failed does not count.
func (s State) InUse(device string) bool {
	for row := range s.Allocations.List(s.DB.ReadTxn(), tables.AllocationsByDevice(device)) {
		return row.Error == "" && !row.Leaving()
	}
	return false
}

// PCIAddresses returns the PCI addresses of a pod's devices by request.
func (s State) PCIAddresses(pod kubetypes.UID) map[string]string {
	addresses := map[string]string{}
	for row := range s.Allocations.List(s.DB.ReadTxn(), tables.AllocationsByPod(pod)) {
		addresses[row.Request] = device.InfoOf(row.PreparedDevice).PCI.Address
	}
	return addresses
}

// Shared reports whether any claim has a share of the device.
func (s State) Shared(device string) bool {
	for row := range s.Allocations.List(s.DB.ReadTxn(), tables.AllocationsOf(device)) {
		if row.DeviceName != device {
			return true
		}
	}
	return len(s.onDefaultParent(s.DB.ReadTxn(), device)) > 0
}

// onDefaultParent returns the shares of the parent default that are on the NIC of a device.
func (s State) onDefaultParent(txn statedb.ReadTxn, device string) (rows []*tables.DRAAllocation) {
	for _, parent := range s.DefaultParents() {
		for row := range s.Allocations.List(txn, tables.AllocationsOf(parent)) {
			if s.IsOn(row.PreparedDevice, device) {
				rows = append(rows, row)
			}
		}
	}
	return rows
}

// Pods returns the sorted names of the pods that have the device or a share of it.
func (s State) Pods(device string) (pods []string) {
	txn := s.DB.ReadTxn()
	for row := range s.Allocations.List(txn, tables.AllocationsOf(device)) {
		pods = append(pods, row.Pod())
	}
	for _, row := range s.onDefaultParent(txn, device) {
		pods = append(pods, row.Pod())
	}
	slices.Sort(pods)
	return slices.Compact(pods)
}

// PreparedShares returns the shares of all devices that are prepared for claims.
func (s State) PreparedShares() []types.Prepared {
	txn := s.DB.ReadTxn()
	shares := make([]types.Prepared, 0, s.Allocations.NumObjects(txn))
	for row := range s.Allocations.All(txn) {
		if row.Inventoried() != row.DeviceName {
			shares = append(shares,
				types.Prepared{Device: row.PreparedDevice, Config: row.Config, Attachment: row.Attachment})
		}
	}
	return shares
}

// Siblings returns all shares of the row's parent.
func (s State) Siblings(row *tables.DRAAllocation) []*tables.DRAAllocation {
	return statedb.Collect(s.Allocations.List(s.DB.ReadTxn(), tables.AllocationsOf(row.Inventoried())))
}

// Quarantine returns the reason for each quarantined device, and a channel that is closed when they may have changed.
func (s State) Quarantine() (map[string]string, <-chan struct{}) {
	entries, changed := s.Entries.AllWatch(s.DB.ReadTxn())
	reasons := map[string]string{}
	for e := range entries {
		if e.Quarantine != "" {
			reasons[e.Name] = e.Quarantine
		}
	}
	return reasons, changed
}

// ReclaimNICs makes the agent the owner of the restored devices' NICs, and deletes the owner files that a crash left.
func (s State) ReclaimNICs(log *slog.Logger, owners ownership.NICs, rows []*tables.DRAAllocation) {
	var prepared []types.Device
	for _, row := range rows {
		if !row.Config.AllocateOnly { // a CNI plugin owns allocate-only devices
			prepared = append(prepared, row.PreparedDevice)
		}
	}
	quarantined, _ := s.Quarantine()
	owners.Reclaim(log, prepared, slices.Collect(maps.Keys(quarantined)))
}

// RetakeNICs makes the agent the owner of prepared NICs that have no owner.
func (s State) RetakeNICs(owners ownership.NICs) error {
	owns := func(row *tables.DRAAllocation) bool { return !row.State.Releasing() && !row.Config.AllocateOnly }
	for row := range s.Allocations.All(s.DB.ReadTxn()) {
		key := device.InfoOf(row.PreparedDevice).OwnerKey
		if key == "" || !owns(row) {
			continue
		}
		if owner, err := owners.Owner(key); err != nil || owner != nil {
			continue
		}
		if _, err := owners.Take(key, row.DeviceName); err != nil {
			return err
		}
		// The file may have been missing because the device was released just now.
		now, _, found := s.Allocations.Get(s.DB.ReadTxn(), tables.AllocationsByDevice(row.DeviceName))
		if !found || !owns(now) {
			if err := owners.GiveUp(key); err != nil {
				return err
			}
		}
	}
	return nil
}

// NUMADevices returns the devices of a pod that have a NUMA node. It reads the inventory, because only the parent of a
// subinterface has a NUMA node.
func (s State) NUMADevices(driver string, pod kubetypes.UID) (devices []numa.PodDevice) {
	txn := s.DB.ReadTxn()
	for row := range s.Allocations.List(txn, tables.AllocationsByPod(pod)) {
		entry, _, found := s.Devices.Get(txn, tables.DeviceByName(row.Inventoried()))
		if !found {
			continue
		}
		if node := device.InfoOf(entry.Dev).PCI.NUMANode; node != nil {
			id := cdi.ID(driver, row.ClaimUID, row.Request)
			devices = append(devices, numa.PodDevice{Row: row, CDI: id, Node: *node})
		}
	}
	return devices
}

// ReadNICs describes each existing NIC that has one of the names, and the physical NICs that are in pods.
func ReadNICs(log *slog.Logger, names []string, prepared []*tables.DRAAllocation) (wishes.NodeFacts, error) {
	conn, err := rtlink.DialPath(log, "")
	if err != nil {
		return wishes.NodeFacts{}, err
	}
	defer conn.Close()
	links, err := conn.List()
	if err != nil {
		return wishes.NodeFacts{}, err
	}
	routed, _, err := hostnet.DefaultLinks(conn)
	if err != nil {
		return wishes.NodeFacts{}, err
	}
	found := wishes.NodeFacts{NICs: map[string]string{}, Hardware: map[string]wishes.Hardware{}}
	add := func(name string, others []string, hardware wishes.Hardware) {
		found.Hardware[name] = hardware
		found.NICs[name] = name
		for _, other := range others {
			found.NICs[other] = name
		}
	}
	for _, row := range prepared {
		if row.Manager.String() == devicekind.Netdev {
			info := device.InfoOf(row.PreparedDevice)
			add(info.KernelIfName, info.AltNames, wishes.Hardware{PCIAddress: info.PCI.Address})
		}
	}
	isWanted := func(name string) bool { return slices.Contains(names, name) }
	for _, l := range links {
		link := l.Attrs()
		isDefault := slices.Equal(routed, []int{link.Index})
		if isDefault || isWanted(link.Name) || isWanted(link.Alias) || slices.ContainsFunc(link.AltNames, isWanted) {
			add(link.Name, link.AltNames, hardwareOf(conn, link))
			// These yield to a name that the kernel knows.
			if link.Alias != "" && found.NICs[link.Alias] == "" {
				found.NICs[link.Alias] = link.Name
			}
			if isDefault && found.NICs[v2alpha1.DefaultParent] == "" {
				found.NICs[v2alpha1.DefaultParent] = link.Name
			}
		}
	}
	return found, nil
}

// hardwareOf leaves a limit zero if it cannot be read. The device manager then reports a setting that exceeds it.
func hardwareOf(conn *rtlink.Conn, link *netlink.LinkAttrs) (h wishes.Hardware) {
	h.MaxMTU, _ = conn.MaxMTU(link.Index)
	if link.ParentDevBus == "pci" {
		read := func(file string) int32 {
			number, _ := nicsysfs.Number(path.Join("/sys/bus/pci/devices", link.ParentDev, file))
			return int32(number)
		}
		h.MaxVFs = read("sriov_totalvfs")
		h.PCIAddress = link.ParentDev
		h.VFOffset, h.VFStride = read("sriov_offset"), read("sriov_stride")
	}
	return h
}
