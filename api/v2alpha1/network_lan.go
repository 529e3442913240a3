// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
)

// NetworkBandwidth limits the traffic of a pod's interface. Its rules refuse an exponent of three digits first, because
// such a quantity can take minutes to compare.
type NetworkBandwidth struct {
	// egress limits what the pod sends, in bits per second, such as 100M.
	//
	// +optional
	// +kubebuilder:validation:XIntOrString
	// +kubebuilder:validation:MaxLength=64
	// +kubebuilder:validation:XValidation:rule="!string(self).matches('[eE][-+]?0*[1-9][0-9]{2}') && isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity('1k')) && !quantity(string(self)).isGreaterThan(quantity('1P'))",message="must be 1k to 1P bits per second, such as 100M"
	Egress *resource.Quantity `json:"egress,omitempty"`

	// ingress limits what the pod receives, in bits per second.
	//
	// +optional
	// +kubebuilder:validation:XIntOrString
	// +kubebuilder:validation:MaxLength=64
	// +kubebuilder:validation:XValidation:rule="!string(self).matches('[eE][-+]?0*[1-9][0-9]{2}') && isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity('1k')) && !quantity(string(self)).isGreaterThan(quantity('1P'))",message="must be 1k to 1P bits per second, such as 100M"
	Ingress *resource.Quantity `json:"ingress,omitempty"`
}

// Rates returns the limits of a valid network in bits per second, with 0 for none. b may be nil.
func (b *NetworkBandwidth) Rates() (egress, ingress uint64) {
	b = cmp.Or(b, &NetworkBandwidth{})
	none := &resource.Quantity{}
	return uint64(cmp.Or(b.Egress, none).Value()), uint64(cmp.Or(b.Ingress, none).Value())
}

// String returns the limits as the flag --bandwidth takes them, or "". b may be nil.
func (b *NetworkBandwidth) String() string {
	var limits []string
	if b != nil && b.Egress != nil {
		limits = append(limits, "egress="+b.Egress.String())
	}
	if b != nil && b.Ingress != nil {
		limits = append(limits, "ingress="+b.Ingress.String())
	}
	return strings.Join(limits, ",")
}

// NetworkSLAAC configures the IPv6 addresses that come from router advertisements.
type NetworkSLAAC struct {
	// defaultRoute sends all IPv6 traffic that leaves the cluster through the advertising router. Without it, only
	// replies go there.
	//
	// +optional
	DefaultRoute bool `json:"defaultRoute,omitempty"`
}

// HasAddresses reports whether the network gives its pods an IP address.
func (s *CiliumNetworkDriverNetworkSpec) HasAddresses() bool {
	return len(s.Subnets) > 0 || s.DHCP != nil || s.SLAAC != nil
}

// MovesDefaultRoute reports whether the network takes the default route of its pods from eth0.
func (s *CiliumNetworkDriverNetworkSpec) MovesDefaultRoute() bool {
	isPreferred := func(r NetworkRoute) bool { return r.Preferred }
	return !s.isForUserspace() &&
		(slices.ContainsFunc(s.Routes, isPreferred) || (s.SLAAC != nil && s.SLAAC.DefaultRoute))
}

// SharesRoutesWithEth0 reports whether the network's routes can take traffic from eth0. Those in a VRF, and those of a
// userspace driver, cannot.
func (s *CiliumNetworkDriverNetworkSpec) SharesRoutesWithEth0() bool {
	return !s.isForUserspace() && (s.Interface == nil || s.Interface.VRF == nil)
}

func (s *CiliumNetworkDriverNetworkSpec) isForUserspace() bool {
	return s.DeviceClass != nil && s.DeviceClass.Driver != ""
}
