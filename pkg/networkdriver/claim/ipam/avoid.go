// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// withoutUsedAddresses returns a copy of the network that offers neither the node's own addresses nor the next hops of
// the network's routes, including routes that the claim adds. It refuses an annotation with an address of the node.
func (al *Allocator) withoutUsedAddresses(n *types.Network, annotated *types.Annotated) (*types.Network, error) {
	var used []netip.Addr
	for _, route := range n.Offer.Routes {
		used = append(used, route.Via)
	}
	own, err := al.nodeAddresses()
	if err != nil {
		return nil, fmt.Errorf("read the node's own addresses: %w", err)
	}
	for _, a := range ptr.Deref(annotated, types.Annotated{}).Addresses {
		if slices.Contains(own, a.Addr) {
			return nil, problem.Errorf("address %s is the node's own", a).
				Fix("choose another address in the pod's annotation")
		}
	}
	return withoutAddresses(n, append(used, own...))
}

// withoutNeededAddresses returns a copy of the network that does not allocate the addresses with which the row's device
// would intercept the node's traffic. The device itself refuses such a static IP.
func withoutNeededAddresses(n *types.Network, row *tables.DRAAllocation) (*types.Network, error) {
	needed, err := device.NeededByNode(row.PreparedDevice, row.Config)
	if err != nil {
		return nil, err
	}
	rest, err := without(n, needed.RemoveFrom)
	if err != nil {
		return nil, err
	}
	for _, subnet := range n.Offer.Subnets {
		hasMore := func(s types.Subnet) bool {
			return s.Prefix.Addr().Is4() == subnet.Prefix.Addr().Is4() && !isEmpty(s.Addresses)
		}
		if !isEmpty(subnet.Addresses) && !slices.ContainsFunc(rest.Offer.Subnets, hasMore) {
			first := subnet.Addresses.Ranges()[0].From()
			return nil, problem.Errorf("the node needs every address of the range in %s: %w", subnet.Prefix,
				device.InterceptError{Address: first, Why: needed.Why(first)}).
				Fix("give the network a range on the NIC's own LAN")
		}
	}
	return rest, nil
}

// withoutAddresses returns a copy of the network that does not allocate the addresses dynamically.
func withoutAddresses(n *types.Network, addrs []netip.Addr) (*types.Network, error) {
	return without(n, func(set *netipx.IPSetBuilder) {
		for _, addr := range addrs {
			if addr.IsValid() { // A route may have no next hop.
				set.Remove(addr)
			}
		}
	})
}

// without returns a copy of the network in which remove has reduced the dynamic addresses of each subnet.
func without(n *types.Network, remove func(*netipx.IPSetBuilder)) (*types.Network, error) {
	rest := *n
	offer := *n.Offer
	rest.Offer = &offer
	offer.Subnets = slices.Clone(offer.Subnets)
	for i, subnet := range offer.Subnets {
		if subnet.Certain {
			continue
		}
		var set netipx.IPSetBuilder
		set.AddSet(subnet.Addresses)
		remove(&set)
		var err error
		offer.Subnets[i].Addresses, err = set.IPSet()
		if err != nil {
			return nil, fmt.Errorf("subnet %s: %w", subnet.Prefix, err)
		}
	}
	return &rest, nil
}

// isBalancer reports whether a LoadBalancer Service has the address. Such an address stays in the subnet's set, because
// a pod keeps an address that is reserved for it, and because the order of a seed's candidates must not depend on the
// Services that tenants create.
func (a *allocation) isBalancer(addr netip.Addr) bool {
	return contains(a.network.Offer.LoadBalancers, addr)
}

// withoutBalancers returns the subnet with only the addresses that a device may get for the first time.
func withoutBalancers(offer *types.Offer, subnet types.Subnet) types.Subnet {
	if !subnet.Certain {
		subnet.Addresses = ipspec.Without(subnet.Addresses, offer.LoadBalancers)
	}
	return subnet
}

func isEmpty(set *netipx.IPSet) bool { return set != nil && len(set.Ranges()) == 0 }
