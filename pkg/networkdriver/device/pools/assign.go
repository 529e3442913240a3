// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package pools decides which pool a device is advertised in, and describes the pools as ResourceSlices. Both are pure
// functions of the inventory, the allocations and the configuration, which [Applied] and [Reservations] hold.
package pools

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Assignment maps each non-empty pool to its devices, sorted by name.
type Assignment map[string][]*tables.DRADevice

// PFs returns the sorted names of the host interfaces, such as PFs, that carry each pool's traffic. It omits pools
// without any. A pool also has those of the devices that were prepared under its name, because their addresses name it.
func (a Assignment) PFs(prepared ...*tables.DRAAllocation) map[string][]string {
	pfs := map[string][]string{}
	held := map[string][]string{}
	for _, row := range prepared {
		held[row.Inventoried()] = append(held[row.Inventoried()], row.Pool)
	}
	for own, devices := range a {
		for _, d := range devices {
			for _, name := range device.InfoOf(d.Dev).Uplinks() {
				for _, pool := range append(held[d.Name], own) {
					if i, found := slices.BinarySearch(pfs[pool], name); name != "" && !found {
						pfs[pool] = slices.Insert(pfs[pool], i, name)
					}
				}
			}
		}
	}
	return pfs
}

// Conflict is a device that belongs to more than one pool.
type Conflict struct {
	// Device is the device's name.
	Device string
	// Pools are the names of the pools in alphabetical order.
	Pools []string
	// Pool is the pool in which the device is published. It is empty if Prepared is true.
	Pool string
	// Prepared is true if the device was prepared from each of Pools; the device is then not published. Otherwise, the
	// filters of the pools overlap.
	Prepared bool
}

// Key identifies the conflict, so that callers can report each one once.
func (c Conflict) Key() string {
	return fmt.Sprintf("%s %t %s %s", c.Device, c.Prepared, c.Pool, strings.Join(c.Pools, ","))
}

// Of returns the pool that [Assign] chooses for the device, given its prepared-device rows, or "" for none.
func Of(d *tables.DRADevice, allocations iter.Seq[*tables.DRAAllocation],
	configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig) string {
	assignment, _ := Assign(slices.Values([]*tables.DRADevice{d}), allocations, configs)
	for pool := range assignment {
		return pool
	}
	return ""
}

// Assign assigns each device to at most one pool. A prepared device that no wish asks for stays in the pool that it was
// allocated from, even if the configuration has changed; it is in no pool if it was prepared from several. Any other
// device goes to the alphabetically first pool whose filter selects it. A pool without a filter selects nothing, and an
// empty filter selects everything. A pool for wishes gets only the devices that no other selects.
//
// The conflicts are sorted by device name.
func Assign(devices iter.Seq[*tables.DRADevice], allocations iter.Seq[*tables.DRAAllocation],
	configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig) (Assignment, []Conflict) {
	configs = slices.SortedStableFunc(slices.Values(configs), func(a, b v2alpha1.CiliumNetworkDriverDevicePoolConfig) int {
		return device.ComparePools(&a, &b)
	})
	recorded := map[string][]string{}
	for a := range allocations {
		if names := recorded[a.Inventoried()]; !slices.Contains(names, a.Pool) {
			recorded[a.Inventoried()] = append(names, a.Pool)
		}
	}

	assignment := Assignment{}
	var conflicts []Conflict
	var matching []string
	for d := range devices {
		var pools []string
		for _, held := range recorded[d.Name] {
			if pool := Governing(configs, held, d.Dev); !slices.Contains(pools, pool) {
				pools = append(pools, pool)
			}
		}
		if len(pools) > 1 {
			conflicts = append(conflicts, Conflict{Device: d.Name, Pools: slices.Sorted(slices.Values(pools)), Prepared: true})
			continue
		}
		matching = matching[:0]
		for _, c := range configs {
			if (!c.Wished || len(matching) == 0) && device.IsSelected(d.Dev, &c) && !slices.Contains(matching, c.PoolName) {
				matching = append(matching, c.PoolName)
			}
		}
		if len(pools) == 0 {
			pools = matching
		}
		if len(pools) == 0 {
			continue
		}
		if len(matching) > 1 {
			conflicts = append(conflicts, Conflict{Device: d.Name, Pools: slices.Clone(matching), Pool: pools[0]})
		}
		assignment[pools[0]] = append(assignment[pools[0]], d)
	}
	byName := func(a, b *tables.DRADevice) int { return cmp.Compare(a.Name, b.Name) }
	for _, devs := range assignment {
		if !slices.IsSortedFunc(devs, byName) {
			slices.SortFunc(devs, byName)
		}
	}
	slices.SortFunc(conflicts, func(a, b Conflict) int { return cmp.Compare(a.Device, b.Device) })
	return assignment, conflicts
}
