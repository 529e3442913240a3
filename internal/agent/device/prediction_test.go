// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package device_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/agent/device/netdev"
	"github.com/cilium/networkdriver/internal/objects/poolfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type filter = v2alpha1.CiliumNetworkDriverDeviceFilter

// devicesOn returns a device of each kind on a NIC, which has one alternative name.
func devicesOn(nic string) (all []device.Info) {
	alt := []string{"alt-" + nic}
	hardware := device.PCI{Address: "0000:03:00.0", Vendor: "0x8086", DeviceID: "0x10c9", Driver: "igb"}
	for _, manager := range []types.DeviceManagerType{
		types.DeviceManagerTypeMacvlan, types.DeviceManagerTypeIPvlan, types.DeviceManagerTypeIPoIB,
		types.DeviceManagerTypeBridge, types.DeviceManagerTypeSRIOV, netdev.Type,
	} {
		i := device.Info{KernelIfName: nic, AltNames: alt}
		switch i.Manager = manager; manager {
		case types.DeviceManagerTypeSRIOV:
			i.KernelIfName, i.AltNames, i.PCI, i.IgnoresParentIfNames = nic+"v0", nil, hardware, true
			i.VF = device.VF{PFName: nic, PFAltNames: alt, PF: hardware}
		case netdev.Type:
			i.PCI = hardware
		default:
			i.Shares, i.NewShare = 1, func(string, string) device.Device { return nil }
		}
		all = append(all, i)
	}
	return all
}

// allFilters returns each combination of some values of each field.
func allFilters() []filter {
	filters := []filter{{}}
	vary := func(field func(*filter) *[]string, values ...[]string) {
		for _, f := range filters {
			for _, value := range values {
				*field(&f) = value
				filters = append(filters, f)
			}
		}
	}
	names := [][]string{{"eth0"}, {"eth1"}, {"eth0", "eth1"}, {"alt-eth0"}}
	vary(func(f *filter) *[]string { return &f.DeviceManagers }, []string{"sr-iov"}, []string{"netdev"},
		[]string{"macvlan"}, []string{"bridge", "ipvlan", "ipoib", "sr-iov"})
	vary(func(f *filter) *[]string { return &f.PfNames }, append(names, []string{"eth0#0-3"})...)
	vary(func(f *filter) *[]string { return &f.ParentIfNames }, names...)
	vary(func(f *filter) *[]string { return &f.IfNames }, names...)
	vary(func(f *filter) *[]string { return &f.Drivers }, []string{"igb"}, []string{"ice"})
	vary(func(f *filter) *[]string { return &f.PfDeviceIDs }, []string{"10c9"}, []string{"1593"})
	return filters
}

// TestPrediction compares package poolfilter with the agent's rule.
func TestPrediction(t *testing.T) {
	own, others, seen := devicesOn("eth0"), devicesOn("eth1"), map[poolfilter.Coverage]map[bool]bool{}
	for _, f := range allFilters() {
		for k, d := range own {
			port := poolfilter.Port{Manager: d.Manager.String(), NIC: "eth0"}
			coverage, matches := port.In(&f), d.Match(&f)
			// A filter that names a NIC can still narrow its devices.
			byName := f
			if len(*port.Names(&f)) > 0 {
				byName.Drivers, byName.PfDeviceIDs = nil, nil
				if port.Manager == "sr-iov" {
					byName.IfNames = nil
				}
			}
			plain := d
			plain.AltNames, plain.VF.PFAltNames = nil, nil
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
