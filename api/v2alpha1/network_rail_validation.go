// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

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
	errs := validateLength(path, len(s.Rails), maxPools)
	if len(s.Rails) > 0 && len(s.Pools) > 0 {
		errs = append(errs, field.Forbidden(spec.Child("pools"), "rails lists the pools already: remove pools"))
	}
	for i := range s.Rails {
		errs = append(errs, s.validateRail(path.Index(i), i)...)
	}
	for i, subnet := range s.Subnets {
		at := spec.Child("subnets").Index(i).Child("pool")
		switch {
		case subnet.Pool != "" && !slices.ContainsFunc(s.Rails, func(r NetworkRail) bool { return r.Pool == subnet.Pool }):
			errs = append(errs, field.Invalid(at, subnet.Pool, "the pool of a subnet must be listed in rails"))
		case subnet.Pool == "" && subnet.PerNode != nil && len(s.Rails) > 0:
			errs = append(errs, field.Required(at, "a perNode subnet belongs to one rail"))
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
	errs := domainFormat.validate(path.Child("pool"), rail.Pool)
	errs = append(errs, validateRange(path.Child("vlan"), ptr.Deref(rail.Vlan, 0), 0, maxVLAN)...)
	if ptr.Deref(rail.Vlan, 1) == 0 && (s.VlanPriority > 0 || s.VlanProtocol == VlanProtocol8021ad) {
		errs = append(errs, field.Invalid(path.Child("vlan"), 0, "vlanPriority and vlanProtocol require a VLAN"))
	}
	switch name := rail.IfName(); {
	case slices.ContainsFunc(s.Rails[:i], func(r NetworkRail) bool { return r.Pool == rail.Pool }):
		errs = append(errs, field.Duplicate(path, rail.Pool))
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

func (s *NetworkSubnet) validatePerNode(subnet *field.Path, cidr netip.Prefix) field.ErrorList {
	if s.PerNode == nil {
		return nil
	}
	path, length, longest := subnet.Child("perNode"), int(s.PerNode.PrefixLength), cidr.Addr().BitLen()-1
	sources := []PrefixSource{PrefixCarved, PrefixListed, PrefixParent}
	var err *field.Error
	switch {
	case !slices.Contains(sources, s.Source()):
		err = field.NotSupported(path.Child("source"), s.Source(), sources)
	case s.Gateway != "" || len(s.Ranges) > 0 || len(s.StaticRanges) > 0:
		err = field.Forbidden(path, "excludes gateway, ranges and staticRanges: use gatewayOffset and exclude")
	case (length != 0) != (s.Source() == PrefixCarved):
		err = field.Invalid(path.Child("prefixLength"), length,
			"is required with the source Carved, and not allowed with another")
	case len(s.PerNode.ExcludeOffsets) > maxRanges:
		err = field.TooMany(path.Child("excludeOffsets"), len(s.PerNode.ExcludeOffsets), maxRanges)
	case slices.ContainsFunc(s.PerNode.ExcludeOffsets, func(r OffsetRange) bool { return r.From < 0 || r.From > r.To }):
		err = field.Forbidden(path.Child("excludeOffsets"), "from must not be greater than to, or negative")
	case length == 0:
		return nil
	case length < cidr.Bits() || length > longest:
		err = field.Invalid(path.Child("prefixLength"), length,
			"must be at least the subnet's prefix length, and at most 31 for IPv4")
	default:
		first := NodePrefix{CIDR: netip.PrefixFrom(cidr.Addr(), length).String()}
		_, _, problem := (&NetworkSubnet{CIDR: s.CIDR, PerNode: s.PerNode}).ForPrefix(first)
		if problem == nil {
			return nil
		}
		err = field.Invalid(path, field.OmitValueType{}, fmt.Sprintf("prefix %s %v", first.CIDR, problem))
	}
	return field.ErrorList{err}
}
