// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import (
	"cmp"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Match reports whether a pool filter selects the device. Every field that the filter sets must match, so an empty
// filter selects every device. A nil filter selects none, and a share is never selected.
func (i Info) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	if f == nil || i.ShareOf != "" || (i.PolicyRouted && !f.PolicyRouted) {
		return false
	}
	applied := *f
	if i.IgnoresPFNames {
		applied.PfNames = nil
	}
	if i.IgnoresParentIfNames {
		applied.ParentIfNames = nil
	}
	return (len(f.DeviceManagers) == 0 || slices.Contains(f.DeviceManagers, i.Manager.String())) &&
		Properties(i).Matches(&applied)
}

// Properties returns what filters know of a device.
func Properties(i Info) poolfilter.Properties {
	d := poolfilter.Properties{
		Address: i.PCI.Address, Vendor: i.PCI.Vendor, DeviceID: i.PCI.DeviceID, Driver: i.PCI.Driver,
		PFNames:   append([]string{i.VF.PFName}, i.VF.PFAltNames...),
		PFAddress: i.VF.PF.Address, PFDeviceID: i.VF.PF.DeviceID, VFIndex: i.VF.Index,
	}
	names := append([]string{i.KernelIfName}, i.AltNames...)
	if i.isDefaultParent {
		names = []string{v2alpha1.DefaultParent}
	}
	// Only parentIfNames selects a shared NIC by name. A pool that lists ifNames or pfNames expects exclusive devices,
	// which isolate tenants better than subinterfaces do.
	if i.IsShared() {
		d.ParentNames = names
	} else {
		d.IfNames = names
	}
	return d
}

// IsSelected reports whether a pool selects the device.
func IsSelected(d types.Device, pool *v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
	return pool.Filter != nil && d.Match(pool.Filter) && InfoOf(d).isDriverAllowedBy(pool)
}

// isDriverAllowedBy takes a pool with a filter. A program on the node may own a physical NIC that is on vfio-pci, so a
// pool must allow and name that driver to get such a NIC.
func (i Info) isDriverAllowedBy(pool *v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
	isBoundNIC := i.PCI.Driver == v2alpha1.DriverVFIO && !i.isVF()
	return !isBoundNIC || (pool.AllowVFIO && len(pool.Filter.Drivers) > 0)
}

// ComparePools orders pools by their right to a device that both select. They go by name, but those for wishes come last.
func ComparePools(a, b *v2alpha1.CiliumNetworkDriverDevicePoolConfig) int {
	switch {
	case a.Wished == b.Wished:
		return cmp.Compare(a.PoolName, b.PoolName)
	case a.Wished:
		return 1
	}
	return -1
}

// PoolOf returns the pool that gets an unprepared device, or zero. That is the first one that selects it.
func PoolOf(
	i Info, pools []v2alpha1.CiliumNetworkDriverDevicePoolConfig,
) (first v2alpha1.CiliumNetworkDriverDevicePoolConfig) {
	for _, pool := range pools {
		if (first.PoolName == "" || ComparePools(&pool, &first) < 0) &&
			i.Match(pool.Filter) && i.isDriverAllowedBy(&pool) {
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

// SelectedBy reports whether the selector matches this function, which must be a PF.
func (p PCI) SelectedBy(s v2alpha1.SRIOVPFSelector) bool {
	return Properties(Info{PCI: p}).Matches(&v2alpha1.CiliumNetworkDriverDeviceFilter{
		PciAddrs: s.PciAddrs, VendorIDs: s.VendorIDs, DeviceIDs: s.DeviceIDs, Drivers: s.Drivers,
	})
}
