// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package pools

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/dynamic-resource-allocation/deviceattribute"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// pfPrefix keeps the name of a published PF apart from the name that the same PF has as a physical NIC.
const pfPrefix = "pf-"

// PFOf returns the name under which a pool publishes the VF's PF, or "" if the device is not a VF.
func PFOf(vf types.Device) string {
	of := device.InfoOf(vf).VF
	// A device manager of another program knows its PFs only by interface name.
	name := pfPrefix + device.PCIName(cmp.Or(of.PF.Address, of.PFName))
	if len(validation.IsDNS1123Label(name)) > 0 {
		return ""
	}
	return name
}

// IsPFShare reports whether the scheduler has allocated a share of a PF, for which the agent chooses a VF.
func IsPFShare(result resourceapi.DeviceRequestAllocationResult) bool {
	return result.ShareID != nil && strings.HasPrefix(result.Device, pfPrefix)
}

// HasOwnFault reports whether a VF has a health condition that is not its PF's. No new share gets such a VF.
func HasOwnFault(h *tables.DeviceHealth) bool {
	return h != nil && slices.ContainsFunc(h.Faults, func(f tables.DeviceFault) bool { return f.Of != types.OfPF })
}

// pf is the device that a pool publishes in place of VFs. It exists only on the way into a ResourceSlice.
type pf struct {
	// Device is one of the VFs.
	types.Device
	name string
	// vfs are the free usable VFs and those that shares hold. Their number is the capacity.
	vfs []types.Device
	// held is the number of VFs at the end of vfs that prepared shares hold.
	held int
	// names are the names of those VFs.
	names []string
}

// Attrs returns the attributes of the VFs, except those that identify one VF. An attribute on which the VFs differ is
// empty, because a selector that reads a missing attribute fails. Held VFs count only if none is free, because a
// new share gets none of them, and a VF with a userspace driver shows no RDMA device.
func (p *pf) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	shared := map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{}
	vfs := p.vfs
	if free := len(p.vfs) - p.held; free > 0 {
		vfs = p.vfs[:free]
	}
	all := make([]map[resourceapi.QualifiedName]resourceapi.DeviceAttribute, len(vfs))
	for i, vf := range vfs {
		all[i] = vf.Attrs()
		maps.Copy(shared, all[i])
	}
	for _, name := range []resourceapi.QualifiedName{
		"kernelIfName", "mac", "rdmaDevice", "representor", "vfID", "iommuGroup",
		types.AttributeMultusDeviceID, deviceattribute.StandardDeviceAttributePCIBusID,
	} {
		delete(shared, name)
	}
	for name, value := range shared {
		if slices.ContainsFunc(all, func(own map[resourceapi.QualifiedName]resourceapi.DeviceAttribute) bool {
			return !equality.Semantic.DeepEqual(own[name], value)
		}) {
			shared[name] = emptied(value)
		}
	}
	shared["ifName"] = resourceapi.DeviceAttribute{StringValue: &p.name}
	return shared
}

func emptied(a resourceapi.DeviceAttribute) resourceapi.DeviceAttribute {
	switch {
	case a.BoolValue != nil:
		return resourceapi.DeviceAttribute{BoolValue: new(false)}
	case a.IntValue != nil:
		return resourceapi.DeviceAttribute{IntValue: new(int64(0))}
	}
	return resourceapi.DeviceAttribute{StringValue: new("")}
}

// PublishingPFs returns the names of the pools that are configured to publish PFs.
func PublishingPFs(configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig) (names []string) {
	for _, c := range configs {
		if c.Publish == v2alpha1.PublishPFs {
			names = append(names, c.PoolName)
		}
	}
	return names
}

// Use is what the node's claims have, and what is wrong with its devices.
type Use struct {
	Prepared []*tables.DRAAllocation
	Reserved Reserved
	Waiting  map[kubetypes.UID]*Waiting
	// Faults has the health of the unhealthy devices by name.
	Faults map[string]*tables.DeviceHealth
}

// GroupVFs returns the devices to publish, in which PFs replace VFs, and a function that returns their health.
//
// Free VFs are grouped in the named pools. A VF that a share holds is grouped in any pool, because the scheduler does
// not know that it is taken. A VF that is allocated under its own name stays a device of its own until it is released.
// A PF without capacity is omitted.
func (u Use) GroupVFs(assignment Assignment, pools []string,
) (published Assignment, health func(pool, device string) *tables.DeviceHealth) {
	published = Assignment{}
	pfs := map[[2]string]*pf{}
	count := func(pool, name string, vf *tables.DRADevice) *pf {
		p := pfs[[2]string{pool, name}]
		if p == nil {
			p = &pf{Device: vf.Dev, name: name}
			pfs[[2]string{pool, name}] = p
			published[pool] = append(published[pool], &tables.DRADevice{Name: name, Manager: vf.Manager, Dev: p})
		}
		p.vfs = append(p.vfs, vf.Dev)
		p.names = append(p.names, vf.Name)
		return p
	}
	prepared := map[string]*tables.DRAAllocation{}
	scanned := map[string]*tables.DRADevice{}
	for _, row := range u.Prepared {
		prepared[row.DeviceName] = row
	}
	for pool, devices := range assignment {
		for _, d := range devices {
			reservation, isReserved := u.Reserved.Of(d, pool)
			switch row := prepared[d.Name]; {
			case row != nil && row.Config.PFShare != nil:
				scanned[d.Name] = d
			case row == nil && isReserved && reservation.PF != "":
				count(pool, reservation.PF, d)
			case row != nil || isReserved || !slices.Contains(pools, pool) || PFOf(d.Dev) == "":
				published[pool] = append(published[pool], d)
			case !HasOwnFault(u.Faults[d.Name]):
				count(pool, PFOf(d.Dev), d)
			}
		}
	}
	for _, row := range u.Prepared {
		// A VF that has disappeared still counts, because the scheduler still counts its share. One whose release fails
		// does not, because its claim may be gone.
		if row.Config.PFShare != nil && (!row.State.Releasing() || row.Error == "") {
			gone := &tables.DRADevice{Name: row.DeviceName, Manager: row.Manager, Dev: row.PreparedDevice}
			count(row.Pool, row.Published(), cmp.Or(scanned[row.DeviceName], gone)).held++
		}
	}
	for _, devices := range published {
		slices.SortFunc(devices, func(a, b *tables.DRADevice) int { return cmp.Compare(a.Name, b.Name) })
	}
	return published, func(pool, device string) *tables.DeviceHealth {
		if p := pfs[[2]string{pool, device}]; p != nil {
			return u.PFHealth(pool, device, p.names...)
		}
		return u.Faults[device]
	}
}

// PFHealth returns the conditions of a published PF, or nil if it is healthy. Each of its VFs reports them, both those
// that shares hold and the named ones. A taint cannot tell the shares of a device apart, so the PF is redundant only if
// every pod that uses it has a bond that works.
func (u Use) PFHealth(pool, name string, vfs ...string) *tables.DeviceHealth {
	users := 0
	bonded := 0
	for _, row := range u.Prepared {
		if row.Pool != pool || row.Published() != name {
			continue
		}
		vfs = append(slices.Clip(vfs), row.DeviceName)
		if !row.State.Releasing() {
			users++
			if u.hasWorkingPeer(row) {
				bonded++
			}
		}
	}
	for _, vf := range vfs {
		if h := u.Faults[vf]; h != nil {
			var faults []tables.DeviceFault
			for _, f := range h.Faults {
				if f.Of == types.OfPF {
					faults = append(faults, f)
				}
			}
			if len(faults) > 0 {
				return &tables.DeviceHealth{Faults: faults, Redundant: users > 0 && bonded == users}
			}
		}
	}
	return nil
}

// hasWorkingPeer reports whether the device is in a bond that continues without it. The device's own health can be older
// than its bond.
func (u Use) hasWorkingPeer(row *tables.DRAAllocation) bool {
	if h := u.Faults[row.DeviceName]; h != nil && h.Redundant {
		return true
	}
	isHealthy := func(member *tables.DRAAllocation) bool { return u.Faults[member.DeviceName] == nil }
	return row.Config.Bond != nil && slices.ContainsFunc(podinterface.Containing(row, u.Prepared).Members, isHealthy)
}
