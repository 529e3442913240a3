// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package poolfilter describes the fields of a pool's filter, and predicts from a filter alone which devices the pool
// has. A test in package device compares the prediction with the agent's decision.
package poolfilter

import (
	"slices"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

type filter = v2alpha1.CiliumNetworkDriverDeviceFilter

// Port is a NIC as one device manager uses it.
type Port struct{ Manager, NIC string }

// IsParent reports whether pods get subinterfaces or bridge ports of the NIC.
func (p Port) IsParent() bool { return devicekind.Of(p.Manager).HasParent }

// RefusesNetRaw reports whether a pool gives the port's devices only to pods that drop NET_RAW.
func (p Port) RefusesNetRaw(pool *v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
	isRestricted := pool.Claims != "" && pool.Claims != v2alpha1.ClaimsAny
	return pool.PodCapabilities == v2alpha1.CapabilitiesNone ||
		(pool.PodCapabilities == "" && isRestricted && p.IsParent())
}

// Names returns the list in which a filter names the ports of this device manager.
func (p Port) Names(f *filter) *[]string {
	switch {
	case p.Manager == devicekind.SRIOV:
		return &f.PfNames
	case p.IsParent():
		return &f.ParentIfNames
	}
	return &f.IfNames
}

// Attribute returns an attribute that only the port's devices have among those of its device manager.
func (p Port) Attribute() (name, value string) {
	switch {
	case p.Manager == devicekind.SRIOV:
		return "pfName", p.NIC
	case p.NIC == v2alpha1.DefaultParent:
		return "ifName", p.ParentDevice()
	}
	return "kernelIfName", p.NIC
}

// ParentDevice returns the device name of a parent. It replaces the characters that are valid in interface names but
// not in device names. The result never ends in a dash and a number, as the names of shares do: bond0.7 must not look
// like share 7 of bond0.
func (p Port) ParentDevice() string {
	name := p.Manager + "-" + strings.Trim(strings.Map(func(r rune) rune {
		switch {
		case (r >= 'a' && r <= 'z') || (r >= '0' && r <= '9'):
			return r
		case r >= 'A' && r <= 'Z':
			return r - 'A' + 'a'
		default:
			return '-'
		}
	}, p.NIC), "-")
	if stem := strings.TrimRight(name, "0123456789"); strings.HasSuffix(stem, "-") {
		return stem + "v" + name[len(stem):]
	}
	return name
}

// Coverage is what a filter says about a port.
type Coverage int

const (
	// Excludes means that the pool has no device of the port's device manager.
	Excludes Coverage = iota
	// NamesOthers means that the pool has the port only if one of the filter's names is an alternative name of the NIC.
	NamesOthers
	// MayInclude means that the filter depends on hardware, which only the agents know.
	MayInclude
	// Includes means that the pool asks for devices of the port, and can have others.
	Includes
	// Equals means that the pool asks only for devices of the port.
	Equals
)

// In predicts whether a filter selects the port's devices.
func (p Port) In(f *filter) Coverage {
	if f == nil || (len(f.DeviceManagers) > 0 && !slices.Contains(f.DeviceManagers, p.Manager)) {
		return Excludes
	}
	narrows := false
	for _, field := range Fields {
		switch {
		case len(*field.List(f)) == 0:
		case field.scope == ofVFs && p.Manager != devicekind.SRIOV,
			field.scope == ofParents && p.Manager == devicekind.Netdev, // VFs ignore such a field.
			field.scope == ofExclusive && p.IsParent():
			return Excludes
		case field.scope != ofParents:
			narrows = true
		}
	}
	switch names := withoutVFs(*p.Names(f)); {
	case len(names) == 0 && narrows:
		return MayInclude
	case len(names) == 0:
		return Includes
	case !slices.Contains(names, p.NIC):
		return NamesOthers
	case len(slices.Compact(names)) == 1 && len(f.DeviceManagers) == 1:
		return Equals
	}
	return Includes
}

// NICs returns the interfaces that a filter names.
func NICs(f *filter) []string {
	return withoutVFs(slices.Concat(f.ParentIfNames, f.PfNames, f.IfNames))
}

func withoutVFs(values []string) (names []string) {
	for _, value := range values {
		name, _, _ := devicematch.SplitVFs(value) // Validation has refused a malformed range.
		names = append(names, name)
	}
	return names
}
