// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netsettings

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/policyroute"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Offer holds the addresses and routes that a network makes available to the devices of one node.
type Offer struct {
	// Subnets are in the order in which they are tried.
	Subnets []Subnet
	// Static holds the addresses that a claim may request, besides those of the subnets. It may be nil.
	Static *netipx.IPSet
	// Spare holds the addresses outside the network's ranges that a claim may request if AllowSpare is set. It may be
	// nil.
	Spare      *netipx.IPSet
	AllowSpare bool
	// LoadBalancers holds the addresses of LoadBalancer Services. A device gets one only if it requests the address or
	// has had it. It may be nil.
	LoadBalancers *netipx.IPSet
	// Routes are the network's routes, which [Subnet.Route] resolves.
	Routes []Route
	// Derive specifies the routes to derive from IPv4 addresses, or is nil.
	Derive *policyroute.Config
	// PerNode is true if the network gives nodes their own prefixes.
	PerNode bool
	// Reserve keeps the addresses for the next pod with the same name.
	Reserve bool
	// NeedsOverlapCheck means that the agent must check each address for overlap itself. It is true if the operator
	// has not checked this version of the network yet, if another network on the same L2 segment has some of the
	// same addresses, or if the claim requests a spare address.
	NeedsOverlapCheck bool
}

// Subnet is a subnet and the addresses in it that are allocated dynamically.
type Subnet struct {
	Prefix    netip.Prefix
	Addresses *netipx.IPSet
	// Gateway is zero if the subnet has no gateway.
	Gateway netip.Addr
	// Certain is true if Addresses holds only the static IP that the claim requested.
	Certain bool
}

// OfferOf returns the addresses of a device's own subnets, together with the network's routes. spec is the whole
// network, and onPool is the result of [OnPool] for the device.
func OfferOf(spec, onPool *v2alpha1.CiliumNetworkDriverNetworkSpec, own []v2alpha1.NetworkSubnet) (*Offer, error) {
	// The subnets of other nodes and rails count too: their gateways are never allocated, and routes may be for them.
	local := *spec
	known := slices.Concat(own, spec.Subnets)
	local.Subnets = own
	var managed netipx.IPSetBuilder
	managed.AddSet(local.ManagedAddresses())
	for _, s := range spec.Subnets {
		if gateway, err := netip.ParseAddr(s.Gateway); err == nil {
			managed.Remove(gateway)
		}
	}
	static, err := managed.IPSet()
	if err != nil {
		return nil, err
	}
	offer := &Offer{Reserve: spec.KeepFor() > 0, Static: static, PerNode: spec.HasPerNodeSubnets()}
	for _, s := range own {
		subnet, err := offeredSubnet(s, static)
		if err != nil {
			return nil, fmt.Errorf("subnet %s: %w", s.CIDR, err)
		}
		offer.Subnets = append(offer.Subnets, subnet)
	}
	for i, written := range spec.Routes {
		route, err := offeredRoute(written, known)
		if err != nil {
			return nil, problem.InvalidNetwork.Wrap(fmt.Errorf("spec.routes[%d].%w", i, err))
		}
		offer.Routes = append(offer.Routes, route)
	}
	offer.Routes = withPerNodeRoutes(offer.Routes, onPool)
	offer.Derive = deriveConfig(spec)
	return offer, nil
}

// offeredSubnet converts a valid subnet. managed holds the addresses that no router has.
func offeredSubnet(s v2alpha1.NetworkSubnet, managed *netipx.IPSet) (Subnet, error) {
	subnet := Subnet{Prefix: s.Prefix()}
	subnet.Gateway, _ = netip.ParseAddr(s.Gateway) // zero without a gateway
	all, err := s.Addresses()
	if err != nil {
		return subnet, err
	}
	var dynamic netipx.IPSetBuilder
	dynamic.AddSet(all)
	dynamic.Intersect(managed)
	subnet.Addresses, err = dynamic.IPSet()
	return subnet, err
}
