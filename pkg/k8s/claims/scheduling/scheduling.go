// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package scheduling prepares the input of the scheduler's allocator, for the programs that run it themselves.
package scheduling

import (
	"errors"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
)

// Classes implements the allocator's DeviceClassLister.
type Classes []*resourceapi.DeviceClass

// List returns all classes.
func (l Classes) List() ([]*resourceapi.DeviceClass, error) { return l, nil }

// Get returns the class with that name.
func (l Classes) Get(name string) (*resourceapi.DeviceClass, error) {
	if i := slices.IndexFunc(l, func(c *resourceapi.DeviceClass) bool { return c.Name == name }); i >= 0 {
		return l[i], nil
	}
	return nil, errors.New("it does not exist; create it")
}

// ForResource returns the class that provides an extended resource, or nil. As in the scheduler, the newest one wins.
func (l Classes) ForResource(name string) (found *resourceapi.DeviceClass) {
	for _, c := range l {
		provides := name == resourceapi.ResourceDeviceClassPrefix+c.Name ||
			(c.Spec.ExtendedResourceName != nil && *c.Spec.ExtendedResourceName == name)
		if provides && (found == nil || found.CreationTimestamp.Before(&c.CreationTimestamp)) {
			found = c
		}
	}
	return found
}

// ApplyTaints does what the scheduler's tracker of slices does. That tracker needs a watch of the rules, which would
// never start before Kubernetes 1.37.
func ApplyTaints(slice *resourceapi.ResourceSliceSpec, rules []resourceapi.DeviceTaintRule) {
	matches := func(selected *string, name string) bool { return selected == nil || *selected == name }
	for _, rule := range rules {
		s := rule.Spec.DeviceSelector
		if s == nil || !matches(s.Driver, slice.Driver) || !matches(s.Pool, slice.Pool.Name) {
			continue
		}
		for i := range slice.Devices {
			if d := &slice.Devices[i]; matches(s.Device, d.Name) {
				d.Taints = append(d.Taints, rule.Spec.Taint)
			}
		}
	}
}
