// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package outdated

import (
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
)

// addressing compares a device's addresses and routes with those that the agent would give it now.
type addressing struct {
	record
	// network is the whole network, and own is the network as it is on the device's rail.
	network, own *networkSpec
	nodeLabels   func() labels.Set
}

func (a addressing) differences() (found []string) {
	var subnets []v2alpha1.NetworkSubnet
	for _, address := range a.Joined.Addresses {
		subnet, problem := a.subnetOf(address)
		if problem != "" {
			found = append(found, fmt.Sprintf("its address %s %s", address, problem))
		}
		if subnet == nil { // Its routes would differ with any other address.
			return found
		}
		subnets = append(subnets, *subnet)
	}
	for _, family := range []netsettings.Family{netsettings.IPv4, netsettings.IPv6} {
		if a.wouldGain(family) {
			found = append(found, fmt.Sprintf("it has no %s address, but the network's subnets now give one", family))
		}
	}
	slices.Sort(found)
	return append(found, a.routeDifferences(subnets)...)
}

// wouldGain reports whether a new pod would get an address of a family in which the device has none.
func (a addressing) wouldGain(family netsettings.Family) bool {
	isOfFamily := func(p netip.Prefix) bool { return netsettings.FamilyOf(p.Addr()) == family }
	if slices.ContainsFunc(a.Joined.Addresses, isOfFamily) {
		return false
	}
	isNew := a.Joined.Lacks != family
	return slices.ContainsFunc(a.own.Subnets, func(s v2alpha1.NetworkSubnet) bool {
		return isOfFamily(s.Prefix()) && a.selectsNode(&s, isNew) && (s.PerNode == nil || isNew)
	})
}

// routeDifferences needs the subnet of each of the device's addresses.
func (a addressing) routeDifferences(subnets []v2alpha1.NetworkSubnet) (found []string) {
	offer, err := netsettings.OfferOf(a.network, a.own, subnets)
	if err != nil { // The network's own status reports that it is invalid.
		return nil
	}
	now := netsettings.Of(a.own)
	now.Offer = offer
	had := a.describe(a.Joined.Routes)
	wanted := a.describe(now.WithAddresses(a.Joined.Addresses, offer.Subnets).Routes)
	for _, route := range had {
		if !slices.Contains(wanted, route) {
			found = append(found, fmt.Sprintf("it has a %s, which the network no longer has", route))
		}
	}
	for _, route := range wanted {
		if !slices.Contains(had, route) {
			found = append(found, "it lacks the network's "+route)
		}
	}
	return found
}

// describe returns the routes in words. It omits the preferred routes that the claim has chosen itself.
func (a addressing) describe(routes []netsettings.Route) (texts []string) {
	for _, r := range routes {
		if r.Preferred && slices.ContainsFunc(a.Routes, func(own netsettings.Route) bool { return own.To == r.To }) {
			continue
		}
		text := "route to " + r.To.String()
		if r.Via.IsValid() {
			text += " via " + r.Via.String()
		}
		if r.Metric != 0 {
			text += fmt.Sprint(" with metric ", r.Metric)
		}
		if r.Preferred {
			text = "preferred " + text
		}
		texts = append(texts, text)
	}
	return texts
}

// selectsNode returns the fallback if the node's labels would decide, but are unknown.
func (a addressing) selectsNode(s *v2alpha1.NetworkSubnet, fallback bool) bool {
	if s.NodeSelector == nil {
		return true
	}
	set := a.nodeLabels()
	if set == nil {
		return fallback
	}
	return s.Selects(set)
}

// subnetOf returns the subnet that has the address, or nil, and why a new pod could not have that address.
func (a addressing) subnetOf(address netip.Prefix) (_ *v2alpha1.NetworkSubnet, problem string) {
	for _, subnet := range a.own.Subnets {
		if !a.selectsNode(&subnet, true) || !ipspec.Covers(subnet.Prefix(), address.Masked()) {
			continue
		}
		if subnet.PerNode != nil {
			var err error
			subnet, _, err = subnet.ForPrefix(a.nodePrefix(&subnet, address))
			if err != nil {
				continue
			}
		}
		if subnet.Prefix() != address.Masked() {
			continue
		}
		local := v2alpha1.CiliumNetworkDriverNetwork{Spec: *a.network}
		local.Spec.Subnets = []v2alpha1.NetworkSubnet{subnet}
		// A static IP may be outside the ranges, unless it is excluded or a gateway.
		isSpare := a.Joined.OutsideRanges && local.SpareAddresses(nil, nil).Contains(address.Addr())
		if !isSpare && !local.Spec.ManagedAddresses().Contains(address.Addr()) {
			problem = "is outside the network's ranges now"
		}
		return &subnet, problem
	}
	for _, s := range a.own.Subnets {
		if s.PerNode == nil && a.selectsNode(&s, true) && s.Prefix().Contains(address.Addr()) {
			return nil, fmt.Sprintf("has another prefix length than the subnet %s, so it may not reach new pods", s.Prefix())
		}
	}
	return nil, "is in none of the subnets that the network now has for its node"
}

// nodePrefix returns the node's prefix of a perNode subnet. A listed prefix can have a gateway of its own, which is no
// setting of the network.
func (a addressing) nodePrefix(subnet *v2alpha1.NetworkSubnet, address netip.Prefix) v2alpha1.NodePrefix {
	prefix := v2alpha1.NodePrefix{CIDR: address.Masked().String()}
	for _, r := range a.Joined.Routes {
		if subnet.Source() == v2alpha1.PrefixListed && r.Via.IsValid() && slices.Contains(a.own.PerNodeRoutes(), r.To) &&
			r.To.Contains(address.Addr()) {
			prefix.Gateway = r.Via.String()
		}
	}
	return prefix
}
