// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
)

// The CRDs hold the rules of the API. The Validate methods add what the agent and the operator must check in an object
// that has passed the API server:
//
//   - what a schema cannot express, or only beyond the cost limit of CEL
//   - what earlier CRDs accepted, because the API server keeps such objects
//   - what can become invalid when the agent merges wishes into a spec
//
// Package crdvalidation checks an object that has not passed the API server.

const (
	maxSeconds      = 3600
	maxAttempts     = 100000
	maxLinks        = 256
	maxVfCount      = 4096
	maxDummyCount   = 1024
	maxTotalIfNames = 512
	maxDomainLength = 63

	// maxSlicePoolLength is the Kubernetes limit for a pool name in a ResourceSlice, where the driver uses
	// <node>/<pool>.
	maxSlicePoolLength = 253
)

// Validate returns an error that names the invalid fields of a node config that has passed its CRD, or nil.
func (c *CiliumNetworkDriverNodeConfig) Validate() error {
	spec := field.NewPath("spec")
	errs := c.Spec.validate(spec)
	for i, pool := range c.Spec.Pools {
		if len(c.Name)+1+len(pool.PoolName) > maxSlicePoolLength {
			errs = append(errs, field.Invalid(spec.Child("pools").Index(i).Child("name"), pool.PoolName,
				"the node's name and the pool's name, joined by a slash, must be at most 253 characters"))
		}
	}
	return errs.ToAggregate()
}

// Validate returns an error that names the invalid fields of a cluster config that has passed its CRD, or nil.
func (c *CiliumNetworkDriverClusterConfig) Validate() error {
	spec := field.NewPath("spec")
	errs := c.Spec.NodeSelector.validate(spec.Child("nodeSelector"))
	return append(errs, c.Spec.Spec.validate(spec.Child("spec"))...).ToAggregate()
}

// Validate returns an error that names the invalid fields of a spec that has passed its CRD, or nil. Call Default
// first.
func (s *CiliumNetworkDriverNodeConfigSpec) Validate() error {
	return s.validate(field.NewPath("spec")).ToAggregate()
}

func (s *LabelSelector) validate(path *field.Path) (errs field.ErrorList) {
	if s == nil {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(s.MatchLabels)) {
		if len(content.IsLabelKey(key)) > 0 {
			errs = append(errs, field.Invalid(path.Child("matchLabels"), key, "must be a label key: a name of at most 63 "+
				"letters, digits, '-', '_' and '.', beginning and ending with a letter or digit, with or without a DNS "+
				"subdomain and '/' before it"))
		}
	}
	operators := []metav1.LabelSelectorOperator{
		metav1.LabelSelectorOpIn, metav1.LabelSelectorOpNotIn, metav1.LabelSelectorOpExists, metav1.LabelSelectorOpDoesNotExist,
	}
	for i, r := range s.MatchExpressions {
		if !slices.Contains(operators, r.Operator) { // Cilium's CRD accepts any text.
			errs = append(errs, field.NotSupported(path.Child("matchExpressions").Index(i).Child("operator"), r.Operator, operators))
		}
	}
	return errs
}

// validate also checks the names and numbers from which the agent makes files, timers and devices. The CRDs of Cilium's
// own network driver, under which a config may have been stored, do not limit them.
func (s *CiliumNetworkDriverNodeConfigSpec) validate(path *field.Path) field.ErrorList {
	errs := slices.Concat(validateDomain(path.Child("driverName"), s.DriverName),
		validateRange(path.Child("draRegistrationRetryInterval"), s.DraRegistrationRetryInterval, 1, maxSeconds),
		validateRange(path.Child("draRegistrationTimeout"), s.DraRegistrationTimeout, 1, maxSeconds),
		validateRange(path.Child("draRegistrationMaxAttempts"), s.DraRegistrationMaxAttempts, 1, maxAttempts))
	if managers := s.DeviceManagerConfigs; managers != nil {
		errs = append(errs, managers.validate(path.Child("deviceManagerConfigs"))...)
	}
	return append(errs, validatePools(path.Child("pools"), s.Pools)...)
}

func (m *CiliumNetworkDriverDeviceManagerConfig) validate(path *field.Path) (errs field.ErrorList) {
	if m.Dummy != nil {
		errs = validateRange(path.Child("dummy", "count"), m.Dummy.Count, 0, maxDummyCount)
	}
	isMacvlan := map[string]bool{}
	if m.Macvlan != nil {
		for _, p := range m.Macvlan.Parents {
			isMacvlan[p.IfName] = true
		}
		for i, p := range m.Macvlan.Ifaces {
			at := path.Child("macvlan", "ifaces").Index(i)
			if isMacvlan[p.ParentIfName] {
				errs = append(errs,
					field.Invalid(at.Child("parentIfName"), p.ParentIfName, "an interface cannot be in both parents and ifaces"))
			}
			isMacvlan[p.ParentIfName] = true
			if modes := []string{defaultMacvlanMode, "private", "vepa"}; !slices.Contains(modes, p.Mode) {
				errs = append(errs, field.NotSupported(at.Child("mode"), p.Mode, modes))
			}
			errs = append(errs, validateRange(at.Child("count"), p.Count, 0, maxLinks)...)
		}
	}
	if m.IPvlan != nil {
		for _, p := range m.IPvlan.Parents {
			if isMacvlan[p.IfName] {
				errs = append(errs,
					field.Invalid(path, p.IfName, "an interface cannot be both a macvlan parent and an ipvlan parent"))
			}
		}
	}
	if m.SRIOV != nil {
		for i, iface := range m.SRIOV.Ifaces {
			at := path.Child("sriov", "ifaces").Index(i)
			errs = append(errs, validateRange(at.Child("vfCount"), iface.VfCount, 0, maxVfCount)...)
		}
		for i, s := range m.SRIOV.PFSelectors {
			selector := path.Child("sriov", "pfSelectors").Index(i)
			errs = append(errs, validateHardware(selector, s.PciAddrs, s.VendorIDs, s.DeviceIDs)...)
		}
	}
	return errs
}

func validatePools(path *field.Path, pools []CiliumNetworkDriverDevicePoolConfig) (errs field.ErrorList) {
	seen := map[string]bool{}
	owner := map[string]int{} // Maps each ifNames value to the first pool that lists it.
	for i, pool := range pools {
		name := path.Index(i).Child("name")
		if seen[pool.PoolName] {
			errs = append(errs, field.Duplicate(name, pool.PoolName))
		}
		seen[pool.PoolName] = true
		errs = append(errs, validateDomain(name, pool.PoolName)...)
		if pool.Publish == PublishPFs && pool.Mode == ModeAllocateOnly {
			errs = append(errs, field.Invalid(path.Index(i).Child("publish"), pool.Publish,
				"must not be PFs in the mode AllocateOnly, because Multus finds the VF in the ResourceSlice"))
		}
		if pool.Filter == nil {
			continue
		}
		f := pool.Filter
		filter := path.Index(i).Child("filter")
		errs = slices.Concat(errs, validateHardware(filter, f.PciAddrs, f.VendorIDs, f.DeviceIDs),
			validateSpellings(filter.Child("pfPciAddrs"), f.PfPciAddrs, devicematch.ParsePCIAddress),
			validateSpellings(filter.Child("pfDeviceIDs"), f.PfDeviceIDs, devicematch.ParsePCIID))
		for j, ifName := range f.IfNames {
			if first, taken := owner[ifName]; !taken {
				owner[ifName] = i
			} else if first != i {
				errs = append(errs, field.Invalid(filter.Child("ifNames").Index(j), ifName, fmt.Sprintf("an ifNames value "+
					"names one device and may be in the filter of one pool only: pool %q has it too", pools[first].PoolName)))
			}
		}
	}
	if len(owner) > maxTotalIfNames {
		errs = append(errs, field.Invalid(path, len(owner), "the ifNames of all pools together may have at most 512 values"))
	}
	return errs
}

func validateRange(path *field.Path, value, lowest, highest int32) field.ErrorList {
	if lowest <= value && value <= highest {
		return nil
	}
	return field.ErrorList{field.Invalid(path, value, fmt.Sprintf("must be %d to %d", lowest, highest))}
}

func validateDomain(path *field.Path, name string) field.ErrorList {
	if len(name) <= maxDomainLength && len(content.IsDNS1123Subdomain(name)) == 0 {
		return nil
	}
	return field.ErrorList{field.Invalid(path, name, "must be a DNS subdomain: at most 63 lower case letters, digits, "+
		"'-' and '.', each part beginning and ending with a letter or digit")}
}

// validateHardware validates the lists that pool filters and PF selectors have in common.
func validateHardware(path *field.Path, pciAddrs, vendorIDs, deviceIDs []string) field.ErrorList {
	return slices.Concat(
		validateSpellings(path.Child("pciAddrs"), pciAddrs, devicematch.ParsePCIAddress),
		validateSpellings(path.Child("vendorIDs"), vendorIDs, devicematch.ParsePCIID),
		validateSpellings(path.Child("deviceIDs"), deviceIDs, devicematch.ParsePCIID))
}

// validateSpellings refuses two spellings of one value.
func validateSpellings[T fmt.Stringer](path *field.Path, values []string, parse func(string) (T, bool),
) (errs field.ErrorList) {
	spellings := map[string]string{}
	for i, text := range values {
		value, ok := parse(text)
		if !ok {
			continue
		}
		if other, seen := spellings[value.String()]; seen && other != text {
			errs = append(errs, field.Invalid(path.Index(i), text, fmt.Sprintf("is the same as %q; remove one", other)))
		}
		spellings[value.String()] = text
	}
	return errs
}
