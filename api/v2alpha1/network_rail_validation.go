// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

// maxRailIfName leaves room for the suffix of a claim's further devices on the rail.
const maxRailIfName = 12

func (s *CiliumNetworkDriverNetworkSpec) validateRails(spec *field.Path) field.ErrorList {
	path := spec.Child("rails")
	var errs field.ErrorList
	for i := range s.Rails {
		errs = append(errs, s.validateRail(path.Index(i), i)...)
	}
	for i, subnet := range s.Subnets {
		if subnet.Pool == "" && subnet.PerNode != nil && len(s.Rails) > 0 {
			errs = append(errs, field.Required(spec.Child("subnets").Index(i).Child("pool"),
				"a perNode subnet belongs to one rail"))
		}
	}
	if p := s.PolicyRouting; p != nil && p.Derive != nil && s.HasPerNodeSubnets() {
		errs = append(errs, field.Forbidden(spec.Child("policyRouting", "derive"),
			"perNode subnets have their routes already: set their gatewayOffset, and remove derive"))
	}
	for _, segment := range s.Segments() {
		if n := len(segment.PerNodeRoutes()); n > MaxPerNodeRoutes {
			return append(errs, field.Forbidden(spec.Child("subnets"), fmt.Sprintf("a device would need %d routes to "+
				"reach the perNode subnets, and at most %d are allowed: use adjacent subnets", n, MaxPerNodeRoutes)))
		}
	}
	return errs
}

func (s *CiliumNetworkDriverNetworkSpec) validateRail(path *field.Path, i int) field.ErrorList {
	rail := s.Rails[i]
	var errs field.ErrorList
	if ptr.Deref(rail.Vlan, 1) == 0 && (s.VlanPriority > 0 || s.VlanProtocol == VlanProtocol8021ad) {
		errs = append(errs, field.Invalid(path.Child("vlan"), 0, "vlanPriority and vlanProtocol require a VLAN"))
	}
	switch name := rail.IfName(); {
	case slices.ContainsFunc(s.Rails[:i], func(r NetworkRail) bool { return r.IfName() == name }):
		errs = append(errs, field.Duplicate(path.Child("podIfName"), name))
	case len(name) > maxRailIfName || !isPodLinkName(name):
		errs = append(errs, field.Invalid(path.Child("podIfName"), name,
			"set a name of 1 to 12 letters, digits, '_', '.' and '-', other than lo, eth0, all or default"))
	}
	if len(s.Subnets) > 0 && len(s.OnRail(rail).Subnets) == 0 {
		errs = append(errs, field.Invalid(path, rail.Pool, "has no subnet: add one with this pool"))
	}
	return errs
}

// validatePerNode checks that the offsets suit a prefix that is carved from the subnet.
func (s *NetworkSubnet) validatePerNode(subnet *field.Path, cidr netip.Prefix) field.ErrorList {
	if s.PerNode == nil || s.PerNode.PrefixLength == 0 {
		return nil
	}
	path := subnet.Child("perNode")
	length := int(s.PerNode.PrefixLength)
	if length < cidr.Bits() || length >= cidr.Addr().BitLen() {
		return field.ErrorList{field.Invalid(path.Child("prefixLength"), length,
			"must be at least the subnet's prefix length, and at most 31 for IPv4")}
	}
	first := NodePrefix{CIDR: netip.PrefixFrom(cidr.Addr(), length).String()}
	if _, _, err := (&NetworkSubnet{CIDR: s.CIDR, PerNode: s.PerNode}).ForPrefix(first); err != nil {
		return field.ErrorList{field.Invalid(path, field.OmitValueType{}, fmt.Sprintf("prefix %s %v", first.CIDR, err))}
	}
	return nil
}
