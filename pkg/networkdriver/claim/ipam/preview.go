// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"errors"
	"net/netip"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Preview returns the network as a device would have it with the lowest addresses that are not taken. It allocates
// nothing.
func Preview(n *types.Network, taken []netip.Addr) (*types.Network, error) {
	if n.Offer == nil {
		return n, nil
	}
	var addresses []netip.Prefix
	var subnets []types.Subnet
	served := map[types.Family]bool{}
	for _, s := range n.Offer.Subnets {
		var builder netipx.IPSetBuilder
		builder.AddSet(withoutBalancers(n.Offer, s).Addresses)
		for _, a := range taken {
			builder.Remove(a)
		}
		free, err := builder.IPSet()
		if err != nil {
			return nil, err
		}
		if family := types.FamilyOf(s.Prefix.Addr()); !served[family] {
			served[family] = !isEmpty(free)
			if served[family] {
				addresses = append(addresses, netip.PrefixFrom(free.Ranges()[0].From(), s.Prefix.Bits()))
				subnets = append(subnets, s)
			}
		}
	}
	if len(addresses) < len(served) {
		return nil, errors.New("the network has no free address for this device")
	}
	return n.WithAddresses(addresses, subnets), nil
}
