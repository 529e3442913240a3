// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package pools

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/dynamic-resource-allocation/resourceslice"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// The attributes that the driver itself gives every device.
const (
	// AttributePool is the configured pool's name.
	AttributePool resourceapi.QualifiedName = "pool"
	// AttributeDeviceManager is the device manager's name.
	AttributeDeviceManager resourceapi.QualifiedName = "deviceManager"
	// AttributeMultusResourceName repeats the pool's name on devices that Multus can pass to a CNI plugin. Multus
	// compares it with the k8s.v1.cni.cncf.io/resourceName annotation of a NetworkAttachmentDefinition.
	AttributeMultusResourceName resourceapi.QualifiedName = "k8s.cni.cncf.io/resourceName"
)

// CapacityLinks is the capacity of a shared device. Each claim consumes one unit.
const CapacityLinks = scheduling.CapacityLinks

// maxSliceDevices is the maximum number of devices that a slice may hold if any of them has a taint.
const maxSliceDevices = resourceapi.ResourceSliceMaxDevicesWithAdvancedFeatures

// Attributes are the attributes that the administrator configures for the devices of a pool.
type Attributes = map[string]v2alpha1.PoolAttribute

// AttributesOf returns the attributes of each pool that has any.
func AttributesOf(configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig) map[string]Attributes {
	attributes := map[string]Attributes{}
	for _, c := range configs {
		if len(c.Attributes) > 0 {
			attributes[c.PoolName] = c.Attributes
		}
	}
	return attributes
}

// FaultEffectsOf returns the effect of each pool's taints.
func FaultEffectsOf(configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig) map[string]string {
	effects := make(map[string]string, len(configs))
	for _, c := range configs {
		effects[c.PoolName] = c.FaultEffect
	}
	return effects
}

// Name returns the name of a node's pool in ResourceSlices. The scheduler identifies a device by driver, pool and name.
// Identical servers have identical device names, so the pool name includes the node.
func Name(node, pool string) string { return node + "/" + pool }

// Configured is the inverse of [Name] and returns the configured pool name. ok is false for a pool of another node.
func Configured(node, published string) (pool string, ok bool) {
	pool, ok = strings.CutPrefix(published, node+"/")
	return pool, ok && pool != "" && !strings.Contains(pool, "/")
}

// Omission is something that ResourceSlices cannot express and that is therefore left out.
type Omission struct {
	// Pool is the configured pool's name.
	Pool string
	// Device and Attribute name what is omitted. Both are empty if the whole pool is omitted.
	Device    string
	Attribute resourceapi.QualifiedName
	// Reason explains which rule of the API is violated.
	Reason string
}

// Describer builds the ResourceSlices for pools. It caches the description of each inventory row, because rows are
// immutable and few of them change between publications. It is not safe for concurrent use.
type Describer struct {
	// Shares is true if the API server supports devices with multiple allocations. Otherwise, each share is published
	// as a separate device.
	Shares bool
	// Wishes gives devices the attributes of the wishes that they serve. It may be nil.
	Wishes *wishes.Merged
	// Held is the result of [Use.PoolsByDevice]. It may be nil.
	Held map[string][]string

	node string
	// known caches the descriptions from the last call.
	known map[*tables.DRADevice]description
}

type description struct {
	pool      string
	own       Attributes
	taints    []resourceapi.DeviceTaint
	shares    bool
	devices   []resourceapi.Device
	omissions []Omission
}

// NewDescriber returns a describer for the driver's pools on the node.
func NewDescriber(node string) *Describer { return &Describer{node: node} }

// Slices describes the assigned devices with their pools' attributes and their taints. taints may be nil. Each pool is
// split into slices of at most 64 devices in name order, so that a change of one device changes one slice. An empty
// pool has no slice. The result shares memory with later results and must not be modified.
//
// The API server refuses a whole slice for one invalid attribute, so Slices omits and reports anything invalid.
func (d *Describer) Slices(assignment Assignment, own map[string]Attributes, taints func(pool, device string) []resourceapi.DeviceTaint) (resourceslice.DriverResources, []Omission) {
	resources := resourceslice.DriverResources{Pools: make(map[string]resourceslice.Pool, len(assignment))}
	known := make(map[*tables.DRADevice]description, len(d.known))
	var omissions []Omission
	for pool, rows := range assignment {
		if reason := checkPool(d.node, pool); reason != "" {
			omissions = append(omissions, Omission{Pool: pool, Reason: reason})
			continue
		}
		devices := make([]resourceapi.Device, 0, len(rows))
		for _, row := range rows {
			var tainted []resourceapi.DeviceTaint
			if taints != nil {
				tainted = taints(pool, row.Name)
			}
			described, ok := d.known[row]
			governing := pool
			if d.Wishes != nil && len(d.Wishes.Outcomes) > 0 {
				governing = Governing(d.Wishes.Spec.Pools, pool, row.Dev)
			}
			custom := withMarks(own[governing], d.Wishes, governing, row.Dev)
			if !ok || described.pool != governing || !maps.Equal(described.own, custom) || !slices.Equal(described.taints, tainted) ||
				described.shares != d.Shares {
				attrs, omitted := attributes(governing, custom, row)
				entry := resourceapi.Device{Name: row.Name, Attributes: attrs, Taints: slices.Clone(tainted)}
				described = description{governing, custom, tainted, d.Shares, d.published(row, entry), omitted}
			}
			known[row] = described
			for _, entry := range described.devices {
				devices = d.appendRemaining(devices, pool, row, entry)
			}
			omissions = append(omissions, described.omissions...)
		}
		var split []resourceslice.Slice
		for chunk := range slices.Chunk(devices, maxSliceDevices) {
			split = append(split, resourceslice.Slice{Devices: chunk})
		}
		resources.Pools[Name(d.node, pool)] = resourceslice.Pool{Slices: split}
	}
	d.known = known
	slices.SortFunc(omissions, func(a, b Omission) int {
		return cmp.Or(cmp.Compare(a.Pool, b.Pool), cmp.Compare(a.Device, b.Device), cmp.Compare(a.Attribute, b.Attribute))
	})
	return resources, omissions
}

// published returns the slice entries for a device. A shared device is either one entry with a capacity, or one entry
// for each share.
func (d *Describer) published(row *tables.DRADevice, entry resourceapi.Device) []resourceapi.Device {
	if p, ok := row.Dev.(*pf); ok {
		if !d.Shares {
			return nil // the cluster has lost the feature, and would allocate the PF although shares hold all its VFs
		}
		return withCapacity(entry, scheduling.CapacityVFs, len(p.vfs))
	}
	info := device.InfoOf(row.Dev)
	switch {
	case !info.IsShared():
		return []resourceapi.Device{entry}
	case d.Shares:
		return withCapacity(entry, CapacityLinks, info.Shares)
	}
	devices := make([]resourceapi.Device, info.Shares)
	for i := range devices {
		devices[i] = entry
		devices[i].Name = types.NumberedShareName(row.Name, i)
	}
	return devices
}

// appendRemaining appends an entry without the shares that claims have under the name of another pool. The scheduler
// does not count those, so it would give them out again.
func (d *Describer) appendRemaining(devices []resourceapi.Device, pool string, row *tables.DRADevice,
	entry resourceapi.Device,
) []resourceapi.Device {
	others := 0
	for _, held := range d.Held[entry.Name] {
		if held != pool {
			others++
		}
	}
	links, hasLinks := entry.Capacity[CapacityLinks]
	switch left := int(links.Value.Value()) - others; {
	case others == 0:
	case hasLinks && left > 0:
		return append(devices, withCapacity(entry, CapacityLinks, left)...)
	case hasLinks || entry.Name != row.Name:
		return devices
	}
	return append(devices, entry)
}

// withCapacity returns the entry as a device of which each of so many claims consumes one unit.
func withCapacity(entry resourceapi.Device, name resourceapi.QualifiedName, claims int) []resourceapi.Device {
	one := *resource.NewQuantity(1, resource.DecimalSI)
	entry.AllowMultipleAllocations = new(true)
	entry.Capacity = map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{name: {
		Value:         *resource.NewQuantity(int64(claims), resource.DecimalSI),
		RequestPolicy: &resourceapi.CapacityRequestPolicy{Default: &one, ValidValues: []resource.Quantity{one}},
	}}
	return []resourceapi.Device{entry}
}

// checkPool returns why a pool cannot be published, or "". The pool name of a prepared device comes from a claim, so
// the NodeConfig schema has not validated it.
func checkPool(node, pool string) string {
	switch {
	case len(validation.IsDNS1123Subdomain(pool)) > 0:
		return "the pool's name is not a DNS subdomain"
	case len(pool) > resourceapi.DeviceAttributeMaxValueLength:
		return fmt.Sprintf("the pool's name is longer than %d characters", resourceapi.DeviceAttributeMaxValueLength)
	case len(Name(node, pool)) > resourceapi.PoolNameMaxLength:
		return fmt.Sprintf("%q is longer than %d characters", Name(node, pool), resourceapi.PoolNameMaxLength)
	}
	return ""
}
