// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

func (s *CiliumNetworkDriverNetworkSpec) validateSubnets(spec *field.Path) field.ErrorList {
	path := spec.Child("subnets")
	var errs field.ErrorList
	managed := s.ManagedAddresses()
	var earlier []netip.Prefix
	for i := range s.Subnets {
		subnet := &s.Subnets[i]
		invalid := subnet.validate(path.Index(i))
		errs = append(errs, invalid...)
		cidr, err := ipspec.ParseSubnet(subnet.CIDR)
		if err != nil {
			continue
		}
		if len(invalid) == 0 && !managed.OverlapsPrefix(cidr) {
			errs = append(errs, field.Invalid(path.Index(i), subnet.CIDR, "has no allocatable address"))
		}
		if j := slices.IndexFunc(earlier, cidr.Overlaps); j >= 0 {
			errs = append(errs, field.Invalid(path, subnet.CIDR,
				fmt.Sprintf("two subnets of a network must not overlap: it overlaps %s", earlier[j])))
		}
		earlier = append(earlier, cidr)
	}
	return errs
}

func (s *NetworkSubnet) validate(path *field.Path) field.ErrorList {
	errs := validateAddressSets(path.Child("exclude"), s.Exclude)
	if s.NodeSelector != nil {
		errs = append(errs, (&LabelSelector{MatchLabels: s.NodeSelector.MatchLabels}).validate(path.Child("nodeSelector"))...)
	}
	cidr, err := ipspec.ParseSubnet(s.CIDR)
	if err != nil {
		return append(errs, field.Invalid(path.Child("cidr"), s.CIDR, err.Error()))
	}
	if !cidr.Addr().IsGlobalUnicast() {
		errs = append(errs, field.Invalid(path.Child("cidr"), s.CIDR, "must be unicast, and not loopback or link-local"))
	}
	if problem := gatewayProblem(s.Gateway, cidr); problem != "" {
		errs = append(errs, field.Invalid(path.Child("gateway"), s.Gateway, problem))
	}
	errs = append(errs, s.validatePerNode(path, cidr)...)
	errs = append(errs, validateRanges(path.Child("ranges"), s.Ranges, cidr, "a range")...)
	return append(errs, validateRanges(path.Child("staticRanges"), s.StaticRanges, cidr, "a static range")...)
}

func validateAddressSets(path *field.Path, values []string) (errs field.ErrorList) {
	for i, value := range values {
		if _, err := ipspec.ParseRange(value); err != nil {
			errs = append(errs, field.Invalid(path.Index(i), value, err.Error()))
		}
	}
	return errs
}

// gatewayProblem returns why a subnet cannot have the gateway, or "".
func gatewayProblem(text string, cidr netip.Prefix) string {
	switch gateway, err := ipspec.ParseAddress(text); {
	case text == "":
	case err != nil:
		return err.Error()
	case gateway.Is4() != cidr.Addr().Is4():
		return "the gateway must be in the subnet's IP family"
	case !ipspec.IsUnicast(gateway):
		return "must be unicast"
	case ipspec.IsNetworkOrBroadcast(gateway, cidr):
		return "the gateway must not be a network or broadcast address"
	case cidr.IsSingleIP() && cidr.Contains(gateway):
		return "the gateway must not be the subnet's only address"
	}
	return ""
}

func validateRanges(path *field.Path, ranges []AddressRange, cidr netip.Prefix, what string) field.ErrorList {
	var errs field.ErrorList
	for i, r := range ranges {
		from, fromErr := ipspec.ParseAddress(r.From)
		to, toErr := ipspec.ParseAddress(r.To)
		switch {
		case fromErr != nil:
			errs = append(errs, field.Invalid(path.Index(i).Child("from"), r.From, fromErr.Error()))
		case toErr != nil:
			errs = append(errs, field.Invalid(path.Index(i).Child("to"), r.To, toErr.Error()))
		case !cidr.Contains(from) || !cidr.Contains(to):
			errs = append(errs, field.Invalid(path, r.From+" to "+r.To, what+" must be in the subnet"))
		case to.Less(from):
			errs = append(errs, field.Invalid(path.Index(i), r.From+" to "+r.To, "from must not be greater than to"))
		}
	}
	return errs
}

func (s *CiliumNetworkDriverNetworkSpec) validateRoutes(path *field.Path) field.ErrorList {
	var errs field.ErrorList
	type key struct {
		to     netip.Prefix
		metric int
	}
	seen := map[key]bool{}
	prefixes := s.prefixes()
	for i, r := range s.Routes {
		to, err := ipspec.ParseDestination(r.To)
		if err != nil {
			errs = append(errs, field.Invalid(path.Index(i).Child("to"), r.To, err.Error()))
			continue
		}
		var subnets []netip.Prefix
		for _, p := range prefixes {
			if p.Addr().Is4() == to.Addr().Is4() {
				subnets = append(subnets, p)
			}
		}
		k := key{to, ipspec.Metric(to, int(r.Metric))}
		switch {
		case seen[k]:
			errs = append(errs, field.Invalid(path.Index(i), r.To, "two routes to one destination need different metrics"))
		case s.DHCP != nil && to.Addr().Is4() && ipspec.IsMulticastOrBroadcast(to) && (r.Via == "" || r.Via == "0.0.0.0"):
		case s.SLAAC != nil && r.To == ipspec.MulticastIPv6 && r.Via == "":
		case len(subnets) == 0:
			errs = append(errs, field.Invalid(path, r.To, "a route needs a subnet of its IP family; dhcp allows only "+
				"multicast and 255.255.255.255, and slaac ff00::/8, without via"))
		case len(subnets) == 1 && ipspec.IsSubnetRoute(to, int(r.Metric), subnets[0]):
			errs = append(errs, field.Invalid(path, r.To, "the subnet has a route already: remove the route to it"))
		}
		seen[k] = true
		if r.Via != "" {
			errs = append(errs, validateVia(path, i, r.Via, to, subnets)...)
		}
	}
	return errs
}

// MaxKeepOnEth0 limits the items of a network's keepOnEth0.
const MaxKeepOnEth0 = 16

// validateVia validates the next hop of the i-th route.
func validateVia(routes *field.Path, i int, text string, to netip.Prefix, subnets []netip.Prefix) field.ErrorList {
	path := routes.Index(i).Child("via")
	problem := ""
	switch via, err := ipspec.ParseAddress(text); {
	case err != nil:
		problem = err.Error()
	case via.Is4() != to.Addr().Is4():
		problem = "must be in the same IP family as the destination"
	case !ipspec.IsUnicast(via) && !via.IsUnspecified():
		problem = "must be unicast or all zero"
	case slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return ipspec.IsBroadcast(via, p) }):
		path = routes
		problem = "via must not be a broadcast address"
	default:
		return nil
	}
	return field.ErrorList{field.Invalid(path, text, problem)}
}
