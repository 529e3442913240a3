// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package pools forwards to internal/agent/dra/pools.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package pools

import (
	"iter"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/dra/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

type (
	Assignment = pools.Assignment
	Conflict   = pools.Conflict
	Attributes = pools.Attributes
	Omission   = pools.Omission
	Describer  = pools.Describer
)

const (
	AttributePool               = pools.AttributePool
	AttributeDeviceManager      = pools.AttributeDeviceManager
	AttributeMultusResourceName = pools.AttributeMultusResourceName
	CapacityLinks               = pools.CapacityLinks
)

func Of(
	device *tables.DRADevice, allocations iter.Seq[*tables.DRAAllocation], configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig,
) string {
	return pools.Of(device, allocations, configs)
}

func Assign(
	devices iter.Seq[*tables.DRADevice], allocations iter.Seq[*tables.DRAAllocation], configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig,
) (Assignment, []Conflict) {
	return pools.Assign(devices, allocations, configs)
}

func Describe(
	pool string, own Attributes, d *tables.DRADevice,
) map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	return pools.Describe(pool, own, d)
}

func AttributesOf(configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig) map[string]Attributes {
	return pools.AttributesOf(configs)
}

func FaultEffectsOf(configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig) map[string]string {
	return pools.FaultEffectsOf(configs)
}

func Name(node, pool string) string {
	return pools.Name(node, pool)
}

func Configured(node, published string) (pool string, ok bool) {
	return pools.Configured(node, published)
}

func NewDescriber(node string) *Describer {
	return pools.NewDescriber(node)
}
