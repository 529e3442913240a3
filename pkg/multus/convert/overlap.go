// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
)

type filter = v2alpha1.CiliumNetworkDriverDeviceFilter

// overlap is how many of one filter's devices another filter selects, as far as that shows without a node.
type overlap int

const (
	overlapsNone overlap = iota
	overlapsSome
	overlapsAll
)

// overlapOf returns how many of the devices of inner the filter outer selects too.
func overlapOf(outer, inner filter) overlap {
	least := listOverlap(outer.DeviceManagers, inner.DeviceManagers, slices.Contains)
	for _, field := range poolfilter.Fields {
		least = min(least, listOverlap(*field.List(&outer), *field.List(&inner), field.Has))
	}
	return least
}

// listOverlap compares one field of two filters. An empty list selects everything, and a value may have VF ranges.
func listOverlap(outer, inner []string, contains func([]string, string) bool) overlap {
	switch {
	case len(outer) == 0:
		return overlapsAll
	case len(inner) == 0:
		return overlapsSome
	}
	hasSome := false
	hasAll := true
	for _, value := range inner {
		name, wanted := splitVFs(value)
		var has devicematch.VFs
		for _, other := range outer {
			if otherName, vfs := splitVFs(other); contains([]string{name}, otherName) {
				has = append(has, vfs...)
			}
		}
		for _, w := range wanted {
			hasSome = hasSome || slices.ContainsFunc(has, func(r [2]int) bool { return r[0] <= w[1] && w[0] <= r[1] })
			// A range has a gap only at its start, or after the end of one of the other ranges.
			hasAll = hasAll && has.Has(w[0]) && !slices.ContainsFunc(has, func(r [2]int) bool {
				return w[0] <= r[1] && r[1] < w[1] && !has.Has(r[1]+1)
			})
		}
	}
	switch {
	case hasAll:
		return overlapsAll
	case hasSome:
		return overlapsSome
	}
	return overlapsNone
}

const lastVF = 1<<16 - 1

// splitVFs returns all VFs for a value without ranges.
func splitVFs(value string) (string, devicematch.VFs) {
	name, vfs, _ := devicematch.SplitVFs(value) // The filter is valid.
	if vfs == nil {
		vfs = devicematch.VFs{{0, lastVF}}
	}
	return name, vfs
}

// firstVF returns the lowest index of a VF that a filter can select.
func firstVF(f filter) (first int) {
	for _, list := range [][]string{f.PfNames, f.PfPciAddrs} {
		lowest := lastVF
		for _, value := range list {
			_, vfs := splitVFs(value)
			for _, r := range vfs {
				lowest = min(lowest, r[0])
			}
		}
		if len(list) > 0 {
			first = max(first, lowest)
		}
	}
	return first
}
