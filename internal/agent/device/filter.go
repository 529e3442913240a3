// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package device

import (
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/objects/devicematch"
)

// Match reports whether a pool filter selects the device. Every field that the filter sets must match, so an empty
// filter selects every device. A nil filter selects none, and a share is never selected.
func (i Info) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	if i.adapted != nil {
		return i.adapted.Match(f)
	}
	if f == nil || i.ShareOf != "" || i.PolicyRouted && !f.PolicyRouted {
		return false
	}
	isPFName := func(name string) bool { return isNameOf(name, i.VF.PFName, i.VF.PFAltNames) }
	isPFAddr := func(addr string) bool { return devicematch.HasPCIAddress([]string{addr}, i.VF.PF.Address) }
	isName := func(name string) bool { return isNameOf(name, i.KernelIfName, i.AltNames) }
	if i.isDefaultParent {
		isName = func(name string) bool { return name == v2alpha1.DefaultParent }
	}
	// Only parentIfNames selects a shared NIC by name. A pool that lists ifNames or pfNames expects exclusive devices,
	// which isolate tenants better than subinterfaces do.
	return (len(f.DeviceManagers) == 0 || slices.Contains(f.DeviceManagers, i.Manager.String())) &&
		(len(f.IfNames) == 0 || !i.IsShared() && slices.ContainsFunc(f.IfNames, isName)) &&
		(len(f.PfNames) == 0 || i.IgnoresPFNames || devicematch.HasVF(f.PfNames, i.VF.Index, isPFName)) &&
		(len(f.PfPciAddrs) == 0 || devicematch.HasVF(f.PfPciAddrs, i.VF.Index, isPFAddr)) &&
		(len(f.PfDeviceIDs) == 0 || devicematch.HasPCIID(f.PfDeviceIDs, i.VF.PF.DeviceID)) &&
		(len(f.ParentIfNames) == 0 || i.IgnoresParentIfNames ||
			i.IsShared() && slices.ContainsFunc(f.ParentIfNames, isName)) &&
		i.PCI.matches(f.PciAddrs, f.VendorIDs, f.DeviceIDs, f.Drivers)
}

// IsSelected reports whether a pool selects the device. A program on the node may own a physical NIC that is on
// vfio-pci, so a pool must allow and name that driver to get such a NIC.
func IsSelected(i Info, pool *v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
	isBoundNIC := i.PCI.Driver == v2alpha1.DriverVFIO && !i.isVF()
	return pool.Filter != nil && i.Match(pool.Filter) && (!isBoundNIC || pool.AllowVFIO && len(pool.Filter.Drivers) > 0)
}

// PoolOf returns the pool that gets an unprepared device, or zero. That is the alphabetically first one that selects it.
func PoolOf(
	i Info, pools []v2alpha1.CiliumNetworkDriverDevicePoolConfig,
) (first v2alpha1.CiliumNetworkDriverDevicePoolConfig) {
	for _, pool := range pools {
		if (first.PoolName == "" || pool.PoolName < first.PoolName) && IsSelected(i, &pool) {
			first = pool
		}
	}
	return first
}

// WantedBy returns the value of [types.Skipped.WantedBy] for an unpublished device. pools may be nil.
func WantedBy(i Info, pools func() []v2alpha1.CiliumNetworkDriverDevicePoolConfig) string {
	if !i.PolicyRouted || pools == nil || PoolOf(i, pools()).PoolName != "" {
		return ""
	}
	i.PolicyRouted = false
	return PoolOf(i, pools()).PoolName
}

// isNameOf compares a name with those of an interface, as ip link does.
func isNameOf(name, ifName string, altNames []string) bool {
	return name != "" && name == ifName || slices.Contains(altNames, name)
}

// SelectedBy reports whether the selector matches this function, which must be a PF.
func (p PCI) SelectedBy(s v2alpha1.SRIOVPFSelector) bool {
	return p.matches(s.PciAddrs, s.VendorIDs, s.DeviceIDs, s.Drivers)
}

// matches reports whether each list is empty or has the function's value.
func (p PCI) matches(addresses, vendors, deviceIDs, drivers []string) bool {
	return (len(addresses) == 0 || devicematch.HasPCIAddress(addresses, p.Address)) &&
		(len(vendors) == 0 || devicematch.HasPCIID(vendors, p.Vendor)) &&
		(len(deviceIDs) == 0 || devicematch.HasPCIID(deviceIDs, p.DeviceID)) &&
		(len(drivers) == 0 || devicematch.HasDriver(drivers, p.Driver))
}
