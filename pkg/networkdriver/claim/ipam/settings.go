// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// deviceSettings returns what the network gives the query's device. prefixes is nil without perNode subnets.
func (r *Resolver) deviceSettings(network *v2alpha1.CiliumNetworkDriverNetworkSpec, q Query, prefixes *ownPrefixes,
) (*types.Network, error) {
	spec, ifName, err := netsettings.OnPool(network, q.Pool)
	if err != nil {
		return nil, err
	}
	n := netsettings.Of(spec)
	n.RailIfName = ifName
	if len(spec.Subnets) == 0 {
		return n, nil
	}
	node := r.node()
	var own []v2alpha1.NetworkSubnet
	for _, s := range spec.Subnets {
		if s.Selects(node) {
			own = append(own, s)
		}
	}
	if len(own) == 0 {
		return nil, problem.Errorf("no subnet selects this node").Fix("check spec.subnets[].nodeSelector")
	}
	if prefixes != nil {
		own, err = prefixes.resolve(own, q.Parent)
		if err != nil {
			return nil, err
		}
	}
	n.Offer, err = netsettings.OfferOf(network, spec, own)
	if err != nil {
		return nil, err
	}
	n.Lacks = missingFamily(spec, n.Offer)
	return n, nil
}

// missingFamily returns the IP family for which the network has subnets, but none for this node.
func missingFamily(spec *v2alpha1.CiliumNetworkDriverNetworkSpec, offer *types.Offer) types.Family {
	for _, s := range spec.Subnets {
		prefix, err := netip.ParsePrefix(s.CIDR)
		family := types.FamilyOf(prefix.Addr())
		isOfFamily := func(o types.Subnet) bool { return types.FamilyOf(o.Prefix.Addr()) == family }
		if err == nil && !slices.ContainsFunc(offer.Subnets, isOfFamily) {
			return family
		}
	}
	return ""
}
