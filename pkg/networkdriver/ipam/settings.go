// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ipam

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"go4.org/netipx"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/policyroute"
	"github.com/cilium/networkdriver/pkg/problem"
)

// deviceSettings returns what the network gives the query's device. prefixes is nil without perNode subnets.
func (r *Resolver) deviceSettings(network *v2alpha1.CiliumNetworkDriverNetworkSpec, q Query, prefixes *ownPrefixes,
) (*types.Network, error) {
	spec, ifName, err := onPool(network, q.Pool)
	if err != nil {
		return nil, err
	}
	n := settings(spec)
	n.RailIfName, n.Wish = ifName, spec.Wish()
	if n.Wish != nil {
		n.PodCapabilities = n.Wish.PodCapabilities
	}
	if len(spec.Subnets) == 0 {
		return n, nil
	}
	node := r.node()
	own := slices.DeleteFunc(slices.Clone(spec.Subnets), func(s v2alpha1.NetworkSubnet) bool { return !s.Selects(node) })
	if len(own) == 0 {
		return nil, problem.Errorf("no subnet selects this node").Fix("check spec.subnets[].nodeSelector")
	}
	if prefixes != nil {
		if own, err = prefixes.resolve(own, q.Parent); err != nil {
			return nil, err
		}
	}
	if n.Offer, err = offerOf(network, own); err != nil {
		return nil, err
	}
	n.Offer.Routes = withPerNodeRoutes(n.Offer.Routes, spec)
	n.Lacks = missingFamily(spec, n.Offer)
	return n, nil
}

// onPool returns the network as it is for a pool's devices, and their interface name if the pool is a rail. A
// network that names its device can use any pool, so the caller must check its wish.
func onPool(spec *v2alpha1.CiliumNetworkDriverNetworkSpec, pool string,
) (_ *v2alpha1.CiliumNetworkDriverNetworkSpec, ifName string, _ error) {
	field := "pools"
	for _, rail := range spec.Rails {
		if field = "rails"; rail.Pool == pool {
			return spec.OnRail(rail), rail.IfName(), nil
		}
	}
	if allowed := spec.AllowedPools(); spec.Device == nil && len(allowed) > 0 && !slices.Contains(allowed, pool) {
		return nil, "", problem.PoolRefused.Wrap(fmt.Errorf("the device is from pool %s, but spec.%s allows only %s",
			pool, field, strings.Join(allowed, ", ")))
	}
	return spec, "", nil
}

// settings converts a network's spec to the settings that are the same on every node.
func settings(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) *types.Network {
	n := &types.Network{VLAN: int(spec.Vlan), VLANPriority: int(spec.VlanPriority), MTU: int(spec.MTU)}
	if spec.VlanProtocol != v2alpha1.VlanProtocol8021Q {
		n.VLANProtocol = spec.VlanProtocol
	}
	if vf := spec.VF; vf != nil {
		n.VF = types.VFRights{Trust: vf.Trust, SpoofCheck: vf.SpoofCheck, LinkState: vf.LinkState, MinTxRate: toInt(vf.MinTxRate), MaxTxRate: toInt(vf.MaxTxRate)}
	}
	n.PartitionKey = uint16(spec.PartitionKey)
	if spec.RDMA != nil && spec.RDMA.TrafficClass != nil {
		n.TrafficClass = new(uint8(*spec.RDMA.TrafficClass))
	}
	if i := spec.Interface; i != nil {
		n.Interface = types.InterfaceSettings{
			ARPIgnore: toInt(i.ARPIgnore), ARPAnnounce: toInt(i.ARPAnnounce), RPFilter: toInt(i.RPFilter), Forwarding: i.Forwarding, AcceptRA: toInt(i.AcceptRA),
		}
		n.Link = linkSettings(i)
	}
	n.DHCP, n.Routes = spec.DHCP, routesWithoutSubnet(spec)
	if spec.SLAAC != nil {
		n.SLAAC = &types.SLAAC{DefaultRoute: spec.SLAAC.DefaultRoute, Reuse: spec.KeepFor() > 0}
	}
	n.Bandwidth.Egress, n.Bandwidth.Ingress = spec.Bandwidth.Rates()
	n.ReachableFromNode = spec.ReachableFromNode
	n.KeepOnEth0 = ipspec.ValidRanges(spec.KeepOnEth0)
	n.Policy, n.AllowSpoofing, n.AllowInfrastructure = spec.Policy, spec.AllowSpoofing, spec.AllowInfrastructure
	n.AllowsChosenMAC = spec.AllowChosenMAC
	n.ForVirtualMachines = spec.AddressOwner == v2alpha1.AddressOwnerVirtualMachine
	if spec.DuplicateAddressDetection != v2alpha1.DetectionReport {
		n.Detection = spec.DuplicateAddressDetection
	}
	n.FirstProbe = firstProbe(spec)
	if len(spec.Subnets) == 0 {
		n.Derive = deriveConfig(spec)
	} else {
		n.PolicyRouting = spec.PolicyRouting != nil
	}
	return n
}

// firstProbe returns nil if the stored mode decides by itself.
func firstProbe(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) *types.FirstProbe {
	switch mode := spec.DuplicateAddressDetection; {
	case mode != "" && mode != v2alpha1.DetectionReport:
		return nil
	case mode == v2alpha1.DetectionReport:
		return &types.FirstProbe{Never: true}
	}
	var ranges []string
	for _, subnet := range spec.Subnets {
		for _, r := range slices.Concat(subnet.Ranges, subnet.StaticRanges) {
			ranges = append(ranges, r.From+"-"+r.To)
		}
	}
	return &types.FirstProbe{SetAside: ipspec.ValidSet(ranges)}
}

// linkSettings returns nil if the network sets no link settings, so that older agents can read the device's record.
func linkSettings(i *v2alpha1.NetworkInterface) *types.LinkSettings {
	link := types.LinkSettings{
		SysctlIPv4: i.SysctlIPv4.Map(), SysctlIPv6: i.SysctlIPv6.Map(),
		AllMulticast: i.AllMulticast, Promiscuous: i.Promiscuous, Tuning: i.NetworkTuning,
		Sizes: rtlink.Sizes{
			GSO: uint32(i.GSOMaxSize), GRO: uint32(i.GROMaxSize),
			GSOIPv4: uint32(i.GSOIPv4MaxSize), GROIPv4: uint32(i.GROIPv4MaxSize),
		},
	}
	if i.Features != nil && len(*i.Features) > 0 {
		link.Features = *i.Features
	}
	if i.VRF != nil {
		link.VRF = types.VRF{Name: i.VRF.Name, Table: int(i.VRF.Table)}
	}
	if reflect.ValueOf(link).IsZero() {
		return nil
	}
	return &link
}

// missingFamily returns the IP family for which the network has subnets, but none for this node.
func missingFamily(spec *v2alpha1.CiliumNetworkDriverNetworkSpec, offer *types.Offer) types.Family {
	for _, s := range spec.Subnets {
		prefix, err := netip.ParsePrefix(s.CIDR)
		family := types.FamilyOf(prefix.Addr())
		if err == nil && !slices.ContainsFunc(offer.Subnets, func(o types.Subnet) bool { return types.FamilyOf(o.Prefix.Addr()) == family }) {
			return family
		}
	}
	return ""
}

// offerOf returns the addresses of a device's own subnets, together with the network's routes.
func offerOf(spec *v2alpha1.CiliumNetworkDriverNetworkSpec, own []v2alpha1.NetworkSubnet) (*types.Offer, error) {
	// The subnets of other nodes and rails count too: their gateways are never allocated, and routes may be for them.
	local, known := *spec, slices.Concat(own, spec.Subnets)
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
	offer := &types.Offer{Reserve: spec.KeepFor() > 0, Static: static, PerNode: spec.HasPerNodeSubnets()}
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
	offer.Derive = deriveConfig(spec)
	return offer, nil
}

// deriveConfig returns how the network derives routes from addresses, or nil if it derives none.
func deriveConfig(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) *policyroute.Config {
	p := spec.PolicyRouting
	if p == nil || p.Derive == nil {
		return nil
	}
	return &policyroute.Config{NexthopOffset: p.Derive.NexthopNetAddrOffset, DstPrefixLen: int(p.Derive.RouteDstPrefixLen)}
}

// offeredSubnet converts a valid subnet. managed holds the addresses that no router has.
func offeredSubnet(s v2alpha1.NetworkSubnet, managed *netipx.IPSet) (types.Subnet, error) {
	subnet := types.Subnet{Prefix: s.Prefix()}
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

func toInt(n *int32) *int {
	if n == nil {
		return nil
	}
	return ptr.To(int(*n))
}
