// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netdev"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type filter = v2alpha1.CiliumNetworkDriverDeviceFilter

// devicesOn returns a device of each kind on a NIC, which has one alternative name.
func devicesOn(nic string) (all []device.Info) {
	alt := []string{"alt-" + nic}
	hardware := device.PCI{Address: "0000:03:00.0", Vendor: "0x8086", DeviceID: "0x10c9", Driver: "igb"}
	for _, kind := range devicekind.All {
		i := device.Info{KernelIfName: nic, AltNames: alt}
		i.Manager = types.DeviceManagerType(kind.Name)
		switch i.Manager {
		case types.DeviceManagerTypeDummy: // It is on no NIC.
			continue
		case types.DeviceManagerTypeSRIOV:
			i.KernelIfName = nic + "v0"
			i.AltNames = nil
			i.PCI = hardware
			i.IgnoresParentIfNames = true
			i.VF = device.VF{PFName: nic, PFAltNames: alt, PF: hardware}
		case netdev.Type:
			i.PCI = hardware
		default:
			i.Shares = 1
			i.NewShare = func(string, string) device.Extended { return nil }
		}
		all = append(all, i)
	}
	return all
}

func isName(field poolfilter.Field) bool {
	return slices.Contains([]string{"ifNames", "pfNames", "parentIfNames"}, field.Name)
}

// valueOf returns a value that some device on eth0 has.
func valueOf(t *testing.T, field poolfilter.Field) string {
	for _, d := range devicesOn("eth0") {
		if value := field.Value(device.Properties(d)); value != "" {
			return value
		}
	}
	require.FailNow(t, "no device has a value for "+field.Name, "set it in device.Properties and in devicesOn")
	return ""
}

// allFilters returns each combination of some device managers and names, alone and with each other field.
func allFilters(t *testing.T) []filter {
	filters := []filter{{}}
	vary := func(bases []filter, field func(*filter) *[]string, values ...[]string) {
		for _, f := range bases {
			for _, value := range values {
				*field(&f) = value
				filters = append(filters, f)
			}
		}
	}
	names := [][]string{{"eth0"}, {"eth1"}, {"eth0", "eth1"}, {"alt-eth0"}}
	vary(filters, func(f *filter) *[]string { return &f.DeviceManagers }, []string{"sr-iov"}, []string{"netdev"},
		[]string{"macvlan"}, []string{"bridge", "ipvlan", "ipoib", "sr-iov"})
	vary(filters, func(f *filter) *[]string { return &f.PfNames }, append(names, []string{"eth0#0-3"})...)
	vary(filters, func(f *filter) *[]string { return &f.ParentIfNames }, names...)
	vary(filters, func(f *filter) *[]string { return &f.IfNames }, names...)
	byName := filters
	for _, field := range poolfilter.Fields {
		if !isName(field) {
			vary(byName, field.List, []string{valueOf(t, field)}, []string{"other"})
		}
	}
	return filters
}

// TestEveryFieldSelects also checks that a field's value is one that the field accepts.
func TestEveryFieldSelects(t *testing.T) {
	for _, field := range poolfilter.Fields {
		selects := func(value string) bool {
			return slices.ContainsFunc(devicesOn("eth0"), func(d device.Info) bool {
				return (!d.IgnoresParentIfNames || field.Name != "parentIfNames") && d.Match(field.Only(value))
			})
		}
		require.True(t, selects(valueOf(t, field)), field.Name)
		require.False(t, selects("other"), field.Name)
	}
}

// TestPrediction compares package poolfilter with the agent's rule.
func TestPrediction(t *testing.T) {
	own := devicesOn("eth0")
	others := devicesOn("eth1")
	seen := map[poolfilter.Coverage]map[bool]bool{}
	for _, f := range allFilters(t) {
		for k, d := range own {
			port := poolfilter.Port{Manager: d.Manager.String(), NIC: "eth0"}
			coverage := port.In(&f)
			matches := d.Match(&f)
			// A filter that names a NIC can still narrow its devices.
			byName := f
			if len(*port.Names(&f)) > 0 {
				for _, field := range poolfilter.Fields {
					if !isName(field) {
						*field.List(&byName) = nil
					}
				}
				if port.Manager == "sr-iov" {
					byName.IfNames = nil
				}
			}
			plain := d
			plain.AltNames = nil
			plain.VF.PFAltNames = nil
			holds := true
			switch coverage {
			case poolfilter.Excludes:
				holds = !matches && !others[k].Match(&f)
			case poolfilter.NamesOthers:
				holds = !plain.Match(&f)
			case poolfilter.Includes:
				holds = d.Match(&byName)
			case poolfilter.Equals:
				holds = d.Match(&byName) && !others[k].Match(&f) && !own[(k+1)%len(own)].Match(&f)
			}
			if !holds {
				t.Fatalf("The prediction %d is wrong for %v and the filter %+v.", coverage, port, f)
			}
			if seen[coverage] == nil {
				seen[coverage] = map[bool]bool{}
			}
			seen[coverage][matches] = true
		}
	}
	require.Len(t, seen, int(poolfilter.Equals)+1)
	require.Len(t, seen[poolfilter.NamesOthers], 2, "an alternative name matches")
	require.Len(t, seen[poolfilter.MayInclude], 2)
}
