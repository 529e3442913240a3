// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"
)

// Validate returns an error that names the invalid fields of a network that has passed its CRD, or nil. It finds
// overlapping subnets, for example, and subnets without allocatable addresses.
func (n *CiliumNetworkDriverNetwork) Validate() error {
	s := &n.Spec
	path := field.NewPath("spec")
	errs := s.NamespaceSelector.validate(path.Child("namespaceSelector"))
	if s.NamespaceSelector == nil {
		errs = append(errs, field.Required(path.Child("namespaceSelector"), ""))
	}
	if s.Device != nil {
		errs = append(errs, s.Device.NodeSelector.validate(path.Child("device", "nodeSelector"))...)
	}
	if s.Interface != nil {
		errs = append(errs, s.Interface.validate(path.Child("interface"))...)
	}
	return slices.Concat(errs, s.validateSubnets(path), s.validateRails(path), s.validateRoutes(path.Child("routes")),
		validateAddressSets(path.Child("keepOnEth0"), s.KeepOnEth0)).ToAggregate()
}

// KeepFor returns how long a valid network reserves a released address for its pod, or 0 if it reserves none.
func (s *CiliumNetworkDriverNetworkSpec) KeepFor() time.Duration {
	if s.AddressReuse == nil || s.AddressReuse.Mode != AddressReusePodName {
		return 0
	}
	retain, err := time.ParseDuration(s.AddressReuse.Retain)
	if err != nil {
		return DefaultAddressRetain // retain is unset.
	}
	return retain
}
