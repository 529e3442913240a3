// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Limits of the network API and of claim parameters.
const (
	maxExcluded = 64
	maxRoutes   = 64
)

// needsNetwork reports whether the attachment has settings that claim parameters cannot express.
func (a *attachment) needsNetwork() bool {
	s, link := a.spec, a.spec.Interface
	return a.ipam != "" && a.ipam != ipamStatic || s.PolicyRouting != nil ||
		s.VF != nil || s.VlanPriority != 0 || s.VlanProtocol != "" ||
		link != nil && (link.Promiscuous || link.AllMulticast || link.VRF != nil)
}

func (a *attachment) hasVRF() bool { return a.spec.Interface != nil && a.spec.Interface.VRF != nil }

// completeAddressing puts the subnets and routes into the spec, and validates it.
func (a *attachment) completeAddressing() {
	if a.ipam == ipamStatic && a.needsNetwork() {
		a.addSubnetsOfPods()
	}
	if a.spec.PolicyRouting != nil && (a.hasVRF() || len(a.subnets) == 0) {
		a.spec.PolicyRouting = nil
		a.source.notef("not carried: the plugin sbr; policy routing needs known subnets and no VRF")
	}
	for _, s := range a.subnets {
		a.spec.Subnets = append(a.spec.Subnets, a.networkSubnet(s))
	}
	if len(a.routes) > maxRoutes {
		a.source.failf("it has more than %d routes", maxRoutes)
		return
	}
	a.selectRoutes()
	for _, r := range a.routes {
		if a.hasSubnet(r.to.Addr()) { // Other routes depend on the pod's ips and stay claim parameters.
			a.spec.Routes = append(a.spec.Routes,
				v2alpha1.NetworkRoute{To: r.to.String(), Via: addressText(r.via), Metric: r.metric})
		}
	}
	if err := (&v2alpha1.CiliumNetworkDriverNetwork{Spec: a.spec}).Validate(); err != nil {
		a.source.failf("its network would be invalid: %v", err)
		return
	}
	a.checkStatic()
}

// addSubnetsOfPods handles static addresses in a network, which must be in its subnets.
func (a *attachment) addSubnetsOfPods() {
	slices.SortFunc(a.podIPs, netip.Prefix.Compare)
	for _, address := range a.podIPs {
		a.subnet(address)
	}
	if len(a.subnets) == 0 {
		a.source.notef("changed: its settings need a network, which refuses the pods' ips until it has their " +
			"subnets; include a pod in the input, or add the subnets")
		return
	}
	a.source.notef("changed: its settings need a network, so a pod's ips must be in the subnets of the input's " +
		"addresses, one of each IP family; a pod gets any free address of a family that it does not name")
}

func (a *attachment) hasSubnet(family netip.Addr) bool {
	return slices.ContainsFunc(a.subnets, func(s *subnet) bool { return s.cidr.Addr().Is4() == family.Is4() })
}

func addressText(address netip.Addr) string {
	if !address.IsValid() {
		return ""
	}
	return address.String()
}

func (a *attachment) networkSubnet(s *subnet) v2alpha1.NetworkSubnet {
	result := v2alpha1.NetworkSubnet{CIDR: s.cidr.String(), Gateway: addressText(s.gateway)}
	for _, r := range rangesOf(&s.ranges) {
		if r != netipx.RangeOfPrefix(s.cidr) {
			result.Ranges = append(result.Ranges, v2alpha1.AddressRange{From: r.From().String(), To: r.To().String()})
		}
	}
	var outside netipx.IPSetBuilder
	outside.AddPrefix(s.cidr)
	outside.Complement()
	for _, r := range rangesOf(&outside) {
		s.excluded.RemoveRange(r)
	}
	excluded := rangesOf(&s.excluded)
	if len(excluded) > maxExcluded {
		a.source.notef("changed: a subnet has at most %d exclusions, so those of %s also cover free addresses",
			maxExcluded, s.cidr)
	}
	for _, r := range joinClosest(excluded, maxExcluded) {
		text := r.String()
		if r.From() == r.To() {
			text = r.From().String()
		} else if prefix, isPrefix := r.Prefix(); isPrefix {
			text = prefix.String()
		}
		result.Exclude = append(result.Exclude, text)
	}
	return result
}

// selectRoutes removes the routes that had no effect or that cannot be converted, and adds the routes of the plugin
// sbr.
func (a *attachment) selectRoutes() {
	hasOwnTable := a.spec.PolicyRouting != nil || a.hasVRF()
	var kept []route
	for _, r := range a.routes {
		switch {
		case r.to.Bits() == 0 && !hasOwnTable:
			r.at.dropped("", "the default route stays on eth0, unless the pod's annotation has default-route")
		case slices.ContainsFunc(a.subnets, func(s *subnet) bool { return s.cidr == r.to }):
			r.at.dropped("", "the interface already has a route to its subnet")
		case slices.ContainsFunc(kept, func(other route) bool { return other.to == r.to && other.metric == r.metric }):
			r.at.dropped("", "an earlier route has the same destination")
		case a.needsNetwork() && !a.hasSubnet(r.to.Addr()):
			r.at.dropped("", "the network has no subnet in the route's IP family")
		default:
			if r.to.Bits() == 0 {
				r.at.changed("", "the default route is only in the routing table of sbr or vrf")
			}
			kept = append(kept, r)
		}
	}
	for _, s := range a.subnets {
		all := netip.PrefixFrom(s.cidr.Addr(), 0).Masked()
		if a.spec.PolicyRouting != nil && s.gateway.IsValid() &&
			!slices.ContainsFunc(kept, func(r route) bool { return r.to == all }) {
			kept = append(kept, route{to: all})
		}
	}
	a.routes = kept
}

// checkStatic fails the attachment if the agent would refuse its static addresses. The spec must be valid.
func (a *attachment) checkStatic() {
	seen := map[bool]bool{}
	for _, address := range a.static {
		i := slices.Index(a.subnets, a.subnet(address))
		if hosts, err := a.spec.Addresses(i); err != nil || !hosts.Contains(address.Addr()) ||
			!address.Addr().IsGlobalUnicast() {
			a.source.failf("%s is a router or not a host of its subnet", address)
		}
		if seen[address.Addr().Is4()] && a.needsNetwork() {
			a.source.failf("its settings need a network, which allows one address of each IP family")
		}
		seen[address.Addr().Is4()] = true
	}
}
