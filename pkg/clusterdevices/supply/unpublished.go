// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package supply

import (
	"slices"

	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"github.com/google/cel-go/common/types/traits"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
)

// This file evaluates selectors for devices that no node publishes, such as those of an empty pool.
//
// For example, a class requires that the attribute pool is "fast" and that the attribute vendor is "8086". The config
// of a pool gives the first attribute, but only the node knows the second. For the pool slow, the expression is false
// whatever the vendor is, so the class cannot use that pool. For the pool fast, the expression fails on the unknown
// vendor, which counts as "may match". The class also asks for the pool fast, because it could not use the same pool
// under another name.

// sketch has the attributes of a device that follow from a config.
type sketch map[string]string

func sketchOf(pool v2alpha1.CiliumNetworkDriverDevicePoolConfig) sketch {
	s := sketch{}
	for name, value := range pool.Attributes {
		s[name] = string(value)
	}
	s["pool"] = pool.PoolName
	return s
}

// partial is a CEL map whose other keys are unknown. Unlike an absent key, an unknown one is an error even for has()
// and orValue().
type partial struct{ traits.Mapper }

func (p partial) Find(key ref.Val) (ref.Val, bool) {
	if value, found := p.Mapper.Find(key); found {
		return value, true
	}
	return types.NewErr("only the node knows %v", key), true
}

func (p partial) Contains(key ref.Val) ref.Val {
	if value, _ := p.Find(key); types.IsError(value) {
		return value
	}
	return types.True
}

// mayMatch reports whether the selector can match a device of this driver. An error means that it can: the result
// depends on what the sketch lacks, or the expression is too new for this program.
func (s Selector) mayMatch(device sketch) bool {
	return slices.ContainsFunc(s.drivers, func(driver string) bool { return s.mayMatchAs(driver, device) })
}

// mayMatchAs is [Selector.mayMatch] for one name of the driver.
func (s Selector) mayMatchAs(driver string, device sketch) bool {
	attributes := partial{types.NewStringStringMap(types.DefaultTypeAdapter, device)}
	domains := partial{types.NewStringInterfaceMap(types.DefaultTypeAdapter, map[string]any{driver: attributes})}
	variables := map[string]any{"device": map[string]any{"driver": driver, "attributes": domains}}
	for _, e := range s.expressions {
		if e.Error != nil {
			continue
		}
		if result, _, _ := e.Program.Eval(variables); result == types.False {
			return false
		}
	}
	return true
}

// IsForOtherDriver reports whether the selector can match no device of this driver.
func (s Selector) IsForOtherDriver() bool { return !s.mayMatch(sketch{}) }

// MayUse reports whether the selector can match a device of the pool.
func (s Selector) MayUse(pool v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
	device := sketchOf(pool)
	if pool.Filter == nil || len(pool.Filter.DeviceManagers) == 0 {
		return s.mayMatch(device)
	}
	// The NIC stays unknown, because the filter can have an alternative name of it.
	return slices.ContainsFunc(pool.Filter.DeviceManagers, func(manager string) bool {
		device["deviceManager"] = manager
		return s.mayMatch(device)
	})
}

// unused is the name of no pool and no interface.
const unused = "/"

// AsksFor reports whether the selector may use the pool only because of its name.
func (s Selector) AsksFor(pool v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
	renamed := pool
	renamed.PoolName = unused
	return s.MayUse(pool) && !s.MayUse(renamed)
}

// asksForNIC is [Selector.AsksFor] for a port.
func (s Selector) asksForNIC(port poolfilter.Port) bool {
	name, value := port.Attribute()
	return port.NIC != "" && s.mayMatch(sketch{"deviceManager": port.Manager, name: value}) &&
		!s.mayMatch(sketch{"deviceManager": port.Manager, name: unused})
}
