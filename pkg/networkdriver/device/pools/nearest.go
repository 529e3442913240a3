// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package pools

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type filter = v2alpha1.CiliumNetworkDriverDeviceFilter

// miss describes how a device differs from a filter.
type miss struct {
	device string
	// causes has a text for each field that does not match.
	causes []string
	// unrelated counts the causes that do not come from confusing a VF with its PF.
	unrelated int
	// similarity adds up the lengths of the prefixes that the device's values share with the filter's.
	similarity int
}

// nearestMiss describes the device of the filter's managers that is closest to matching, or returns "" if there is
// none.
func nearestMiss(f *filter, devices []*tables.DRADevice) string {
	var misses []miss
	for _, row := range devices {
		if len(f.DeviceManagers) == 0 || slices.Contains(f.DeviceManagers, row.Manager.String()) {
			if m := missOf(f, row.Dev); len(m.causes) > 0 {
				misses = append(misses, m)
			}
		}
	}
	if len(misses) == 0 {
		return ""
	}
	nearest := slices.MinFunc(misses, func(a, b miss) int {
		return cmp.Or(cmp.Compare(a.unrelated, b.unrelated), cmp.Compare(len(a.causes), len(b.causes)),
			cmp.Compare(b.similarity, a.similarity), cmp.Compare(a.device, b.device))
	})
	return fmt.Sprintf("the nearest is %s, but %s", nearest.device, strings.Join(nearest.causes, ", and "))
}

func missOf(f *filter, d types.Device) miss {
	i := device.InfoOf(d)
	m := miss{device: i.Name}
	// The most common mistake is to describe the PF instead of its VFs.
	pf := device.Info{KernelIfName: i.VF.PFName, AltNames: i.VF.PFAltNames, PCI: i.VF.PF}
	for _, field := range poolfilter.Fields {
		values := *field.List(f)
		only := field.Only(values...)
		if len(values) == 0 || d.Match(only) {
			continue
		}
		value := field.Value(device.Properties(i))
		cause := fmt.Sprintf("%s has %s and the device has %s", field.Name, abbreviate(values), cmp.Or(value, "none"))
		if pf.Match(only) {
			cause += fmt.Sprintf(" (%s belongs to its PF, so select a PF with pfNames, pfPciAddrs or pfDeviceIDs)",
				field.Value(device.Properties(pf)))
		} else {
			m.unrelated++
		}
		m.causes = append(m.causes, cause)
		m.similarity += similarity(values, value)
	}
	if i.PolicyRouted && !f.PolicyRouted {
		m.causes = append(m.causes, "it has a default route in a policy table, which needs policyRouted: true")
	}
	return m
}

// similarity returns the length of the longest prefix that value shares with one of the values.
func similarity(values []string, value string) (longest int) {
	for _, other := range values {
		if address, ok := devicematch.ParsePCIAddress(other); ok {
			other = address.String()
		}
		n := 0
		for n < min(len(other), len(value)) && other[n] == value[n] {
			n++
		}
		longest = max(longest, n)
	}
	return longest
}
