// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/crdvalidation"
	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Limits of the network API and of claim parameters.
const (
	maxExcluded      = 64
	maxStaticRanges  = 16
	maxSubnets       = 256
	maxRoutes        = 64
	maxNetworkRoutes = 32
	maxTable         = 1<<20 - 1
	maxTxQueueLength = 100_000
)

// needsNetwork reports whether the attachment has settings that claim parameters cannot express. Static addresses need
// one for the probe, and to be in a subnet that another network has too. A live NAD's network would refuse its MAC address.
func (a *attachment) needsNetwork() bool {
	s := a.spec
	link := a.spec.Interface
	hasRules := a.isRestricted || a.policyMode != "" || s.Bandwidth != nil
	hasAddressing := a.ipam != "" && (a.ipam != ipamStatic || !a.choosesMAC())
	hasPortSettings := s.VF != nil || s.VlanPriority != 0 || s.VlanProtocol != "" || s.PartitionKey != 0
	hasLinkSettings := link != nil && (link.Promiscuous || link.AllMulticast || link.VRF != nil)
	return hasRules || hasAddressing || hasPortSettings || hasLinkSettings || a.forMachines || s.PolicyRouting != nil
}

func (a *attachment) choosesMAC() bool {
	return a.parameters.MAC != "" || (a.offersMAC && !a.ignoresMAC)
}

func (a *attachment) hasVRF() bool { return a.spec.Interface != nil && a.spec.Interface.VRF != nil }

// completeAddressing puts the subnets and routes into the spec or the parameters, and validates the spec.
func (a *attachment) completeAddressing(inUse []netip.Addr, isLive bool) {
	if a.parameters.RDMA {
		a.dropBandwidth(bypassesLimit)
	}
	if a.cni.SourceRouting != nil && a.hasVRF() {
		a.cni.SourceRouting = nil
		a.source.notef("not carried: the plugin sbr; the VRF has the interface's routes")
	}
	for _, s := range a.subnets {
		a.spec.Subnets = append(a.spec.Subnets, a.networkSubnet(s, inUse))
	}
	a.placeRoutes()
	validate := crdvalidation.Network
	if isLive {
		validate = validateLive
	}
	if err := validate(&v2alpha1.CiliumNetworkDriverNetwork{Spec: a.spec}); err != nil {
		a.source.failf("its network would be invalid: %v", err)
	}
	if a.spec.MTU != 0 && a.spec.MTU < 1280 &&
		slices.ContainsFunc(a.static, func(p netip.Prefix) bool { return p.Addr().Is6() }) {
		a.source.failf("its MTU is too low for its IPv6 address; use at least 1280")
	}
	if !a.needsNetwork() || a.sharesSubnets {
		a.moveTuningToClaim()
	}
}

func (a *attachment) moveTuningToClaim() {
	a.parameters.MTU = a.spec.MTU
	a.spec.MTU = 0
	if link := a.spec.Interface; link != nil {
		a.parameters.SysctlIPv4 = link.SysctlIPv4.Map()
		a.parameters.SysctlIPv6 = link.SysctlIPv6.Map()
		link.SysctlIPv4 = nil
		link.SysctlIPv6 = nil
		if reflect.ValueOf(*link).IsZero() {
			a.spec.Interface = nil
		}
	}
}

func addressText(address netip.Addr) string {
	if !address.IsValid() {
		return ""
	}
	return address.String()
}

func (a *attachment) networkSubnet(s *subnet, inUse []netip.Addr) v2alpha1.NetworkSubnet {
	result := v2alpha1.NetworkSubnet{CIDR: s.cidr.String(), Gateway: addressText(s.gateway), PerNode: s.perNode}
	for _, r := range rangesOf(&s.ranges) {
		if r != netipx.RangeOfPrefix(s.cidr) {
			result.Ranges = append(result.Ranges, v2alpha1.AddressRange{From: r.From().String(), To: r.To().String()})
		}
	}
	var excluded, whole netipx.IPSetBuilder
	excluded.AddSet(setOf(&s.excluded))
	for _, r := range a.takenFrom(s, inUse) {
		excluded.AddRange(r)
	}
	whole.AddPrefix(s.cidr)
	excluded.Intersect(setOf(&whole))
	for _, r := range a.capExclusions(s, rangesOf(&excluded)) {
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

// markSharedSubnets finds the attachments that allocate from the same subnets in the same VLAN.
func markSharedSubnets(attachments []*attachment) {
	first := map[string]*attachment{}
	for _, a := range attachments {
		for _, s := range a.subnets {
			key := fmt.Sprint(a.spec.Vlan, s.cidr)
			if other := first[key]; other != nil {
				a.sharesSubnets, other.sharesSubnets = true, true
			}
			first[key] = a
		}
	}
}
