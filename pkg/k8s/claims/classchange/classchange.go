// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package classchange decides whether a claim may keep parameters that its DeviceClass no longer has. The agent asks
// when it prepares the claim again after a reboot, and the plugin asks beforehand.
//
// Whoever can write a claim's status can forge the parameters in its allocation. The agent cannot tell that from a
// changed class, so it accepts only what gives the claim no more than its own parameters could.
package classchange

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimparams"
)

type parameters = map[string]any

// Refused returns the first of the allocation's class parameters that the claim may not keep, or nil. rule is the
// pool's claims field. class is nil if it was deleted.
func Refused(rule, driver string, allocated [][]byte, class *resourceapi.DeviceClass) []byte {
	present := Parameters(driver, class)
	gone := -1 // the first allocated entry that the class no longer has
	for i, had := range allocated {
		if !slices.ContainsFunc(present, func(now []byte) bool { return reflect.DeepEqual(merge(had), merge(now)) }) {
			gone = i
			break
		}
	}
	if gone < 0 || (rule == v2alpha1.ClaimsAny && keepsClassOnly(merge(allocated...), merge(present...))) {
		return nil
	}
	if rule == v2alpha1.ClaimsNetworkOnly &&
		(claimCouldSet(allocated, nil) || claimCouldSet(allocated, merge(present...))) {
		return nil
	}
	return allocated[gone]
}

// Parameters returns the driver's parameters in a class, which may be nil.
func Parameters(driver string, class *resourceapi.DeviceClass) (present [][]byte) {
	if class != nil {
		for _, c := range class.Spec.Config {
			if c.Opaque != nil && c.Opaque.Driver == driver {
				present = append(present, c.Opaque.Parameters.Raw)
			}
		}
	}
	return present
}

// merge lets later parameters override earlier ones.
func merge(layers ...[]byte) parameters {
	merged := parameters{}
	for _, raw := range layers {
		var layer parameters
		_ = json.Unmarshal(raw, &layer) // The agent refuses invalid parameters before it asks.
		maps.Copy(merged, layer)
	}
	return merged
}

// keepsClassOnly reports whether the class still has the allocated parameters that no pool lets a claim set.
func keepsClassOnly(allocated, class parameters) bool {
	for p := range claimparams.All() {
		had := allocated[p.Name]
		isClassOnly := p.ClassOnly || (p.LeavesNetwork && had != false && allocated["network"] != nil)
		if isClassOnly && had != nil && !reflect.DeepEqual(had, class[p.Name]) {
			return false
		}
	}
	return true
}

// claimCouldSet reports whether a claim in a NetworkOnly pool could get the allocated parameters from the class's.
func claimCouldSet(allocated [][]byte, class parameters) bool {
	for _, layer := range allocated { // Each one counts, because the agent lets no empty value override an earlier one.
		for name, value := range merge(layer) {
			if !reflect.DeepEqual(value, class[name]) && !claimparams.Survives(name, value) {
				return false
			}
		}
	}
	wanted := merge(allocated...)
	for name, value := range class { // Without its class's network or VLAN, a device would reach every VLAN.
		if wanted[name] == nil && (name == "network" || !claimparams.Survives(name, value)) {
			return false
		}
	}
	return true
}
