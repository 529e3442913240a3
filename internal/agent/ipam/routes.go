// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ipam

import (
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// withAddresses returns a copy of the network with the allocated addresses and the routes that follow from them.
// subnets[i] is the subnet of addrs[i].
func withAddresses(n *types.Network, addrs []netip.Prefix, subnets []types.Subnet) *types.Network {
	done := *n
	done.Offer, done.Addresses = nil, addrs
	for _, route := range n.Offer.Routes {
		i := slices.IndexFunc(subnets, func(s types.Subnet) bool { return s.Prefix.Addr().Is4() == route.To.Addr().Is4() })
		if i < 0 {
			continue
		}
		if of, ok := subnets[i].Route(route); ok {
			done.Routes = append(done.Routes, of)
		}
	}
	if n.Offer.Derive == nil {
		return &done
	}
	var own []policyroute.Address
	for _, a := range addrs {
		own = append(own, policyroute.Address{Local: a.Addr(), PrefixLen: a.Bits()})
	}
	derived, _ := policyroute.Derive(*n.Offer.Derive, own)
	for _, r := range derived {
		done.Routes = append(done.Routes, types.Route{To: r.Dst, Via: r.NextHop})
	}
	return &done
}
