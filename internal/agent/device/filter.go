// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package device

import (
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Match reports whether a pool filter selects the device. Every field that the filter sets must match, so an empty
// filter selects every device. A nil filter selects none, and no filter selects a share.
func (i Info) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	if i.adapted != nil {
		return i.adapted.Match(f)
	}
	if f == nil || i.ShareOf != "" || i.PolicyRouted && !f.PolicyRouted {
		return false
	}
	// Only parentIfNames selects a shared NIC by name. A pool that lists ifNames or pfNames expects exclusive devices,
	// which isolate tenants better than subinterfaces do.
	ifName, parentIfName := i.KernelIfName, ""
	if i.IsShared() {
		ifName, parentIfName = "", i.KernelIfName
	}
	return allows(f.DeviceManagers, i.Manager.String()) &&
		allows(f.IfNames, ifName) &&
		(i.IgnoresPFNames || allows(f.PfNames, i.VF.PFName)) &&
		(i.IgnoresParentIfNames || allows(f.ParentIfNames, parentIfName) ||
			i.IsShared() && slices.ContainsFunc(i.AltNames,
				func(name string) bool { return allows(f.ParentIfNames, name) })) &&
		allows(f.PciAddrs, i.PCI.Address) &&
		allows(f.VendorIDs, i.PCI.Vendor) &&
		allows(f.DeviceIDs, i.PCI.DeviceID) &&
		allows(f.Drivers, i.PCI.Driver)
}

// allows reports whether one field of a filter is unset or lists the value.
func allows(field []string, value string) bool {
	return len(field) == 0 || value != "" && slices.Contains(field, value)
}
