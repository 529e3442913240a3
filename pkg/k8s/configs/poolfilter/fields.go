// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package poolfilter

import (
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
)

// Properties are those by which filters select a device. An empty value matches nothing.
type Properties struct {
	// A list of names starts with the interface's name, and continues with its alternative names.
	IfNames, PFNames, ParentNames     []string
	Address, Vendor, DeviceID, Driver string
	PFAddress, PFDeviceID             string
	VFIndex                           int
}

// scope names the devices that can have a property.
type scope int

const (
	ofAll scope = iota
	ofVFs
	ofParents
	ofExclusive // all but parents
)

// Field describes one list of a filter.
type Field struct {
	Name string
	List func(*filter) *[]string
	// Has reports whether a list has a value in any spelling.
	Has func(list []string, value string) bool
	// Identifies is true if a value names a particular device rather than a type of hardware.
	Identifies bool

	values func(Properties) []string
	scope  scope
}

// Fields lists all fields but deviceManagers and policyRouted, for matching, explaining, predicting and comparing
// filters. It must not be changed.
var Fields = []Field{
	{"ifNames", func(f *filter) *[]string { return &f.IfNames }, slices.Contains[[]string], true,
		func(d Properties) []string { return d.IfNames }, ofExclusive},
	{"pfNames", func(f *filter) *[]string { return &f.PfNames }, slices.Contains[[]string], true,
		func(d Properties) []string { return d.PFNames }, ofVFs},
	{"pfPciAddrs", func(f *filter) *[]string { return &f.PfPciAddrs }, devicematch.HasPCIAddress, true,
		func(d Properties) []string { return []string{d.PFAddress} }, ofVFs},
	{"pfDeviceIDs", func(f *filter) *[]string { return &f.PfDeviceIDs }, devicematch.HasPCIID, false,
		func(d Properties) []string { return []string{d.PFDeviceID} }, ofVFs},
	{"parentIfNames", func(f *filter) *[]string { return &f.ParentIfNames }, slices.Contains[[]string], true,
		func(d Properties) []string { return d.ParentNames }, ofParents},
	{"pciAddrs", func(f *filter) *[]string { return &f.PciAddrs }, devicematch.HasPCIAddress, true,
		func(d Properties) []string { return []string{d.Address} }, ofExclusive},
	{"vendorIDs", func(f *filter) *[]string { return &f.VendorIDs }, devicematch.HasPCIID, false,
		func(d Properties) []string { return []string{d.Vendor} }, ofExclusive},
	{"deviceIDs", func(f *filter) *[]string { return &f.DeviceIDs }, devicematch.HasPCIID, false,
		func(d Properties) []string { return []string{d.DeviceID} }, ofExclusive},
	{"drivers", func(f *filter) *[]string { return &f.Drivers }, devicematch.HasDriver, false,
		func(d Properties) []string { return []string{d.Driver} }, ofExclusive},
}

// Matches reports whether each of the [Fields] is empty or has a value of the device.
func (d Properties) Matches(f *filter) bool {
	for _, field := range Fields {
		if list := *field.List(f); len(list) > 0 && !field.matches(list, d) {
			return false
		}
	}
	return true
}

// hasVFRanges reports whether the field names a PF, which VF indexes may follow: ens1f0#0,2-7.
func (field Field) hasVFRanges() bool { return field.scope == ofVFs && field.Identifies }

func (field Field) matches(list []string, d Properties) bool {
	isOwn := func(value string) bool {
		return slices.ContainsFunc(field.values(d), func(own string) bool {
			return own != "" && field.Has([]string{value}, own)
		})
	}
	if field.hasVFRanges() {
		return devicematch.HasVF(list, d.VFIndex, isOwn)
	}
	return slices.ContainsFunc(list, isOwn)
}

// Value returns what the list would have to contain to match the device, or "" if nothing would.
func (field Field) Value(d Properties) string {
	switch values := field.values(d); {
	case len(values) == 0 || values[0] == "":
		return ""
	case field.hasVFRanges():
		return fmt.Sprintf("%s#%d", values[0], d.VFIndex)
	default:
		return values[0]
	}
}

// Only returns a filter that tests nothing but this field.
func (field Field) Only(values ...string) *filter {
	f := &filter{PolicyRouted: true}
	*field.List(f) = values
	return f
}
