// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ipam

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/policyroute"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// settings converts a network's spec to the settings of a device's interface.
func (r *Resolver) settings(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) (*types.Network, error) {
	n := &types.Network{VLAN: int(spec.Vlan), VLANPriority: int(spec.VlanPriority), MTU: int(spec.MTU)}
	if spec.VlanProtocol != v2alpha1.VlanProtocol8021Q {
		n.VLANProtocol = spec.VlanProtocol
	}
	if vf := spec.VF; vf != nil {
		n.VF = types.VFRights{Trust: vf.Trust, SpoofCheck: vf.SpoofCheck, LinkState: vf.LinkState, MinTxRate: toInt(vf.MinTxRate), MaxTxRate: toInt(vf.MaxTxRate)}
	}
	if spec.RDMA != nil && spec.RDMA.TrafficClass != nil {
		n.TrafficClass = new(uint8(*spec.RDMA.TrafficClass))
	}
	if i := spec.Interface; i != nil {
		n.Interface = types.InterfaceSettings{
			ARPIgnore: toInt(i.ARPIgnore), ARPAnnounce: toInt(i.ARPAnnounce), RPFilter: toInt(i.RPFilter), Forwarding: i.Forwarding, AcceptRA: toInt(i.AcceptRA),
		}
		n.Link = linkSettings(i)
	}
	n.DHCP = spec.DHCP
	if spec.DuplicateAddressDetection != v2alpha1.DetectionReport {
		n.Detection = spec.DuplicateAddressDetection
	}
	if len(spec.Subnets) == 0 {
		n.Derive = deriveConfig(spec)
		return n, nil
	}
	n.PolicyRouting = spec.PolicyRouting != nil
	var err error
	if n.Offer, err = r.nodeSubnets(spec); err != nil {
		return nil, err
	}
	n.Lacks = missingFamily(spec, n.Offer)
	return n, nil
}

// linkSettings returns nil if the network sets no link settings, so that older agents can read the device's record.
func linkSettings(i *v2alpha1.NetworkInterface) *types.LinkSettings {
	link := types.LinkSettings{
		SysctlIPv4: i.SysctlIPv4.Map(), SysctlIPv6: i.SysctlIPv6.Map(),
		AllMulticast: i.AllMulticast, Promiscuous: i.Promiscuous,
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

// nodeSubnets returns the network's subnets that select this node, together with the network's routes.
func (r *Resolver) nodeSubnets(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) (*types.Offer, error) {
	offer := &types.Offer{Reserve: spec.KeepFor() > 0, Static: spec.ManagedAddresses()}
	node := r.node()
	for i, s := range spec.Subnets {
		if s.NodeSelector != nil && !labelsMatch(s.NodeSelector.MatchLabels, node) {
			continue
		}
		set, err := spec.Addresses(i)
		if err != nil {
			return nil, fmt.Errorf("spec.subnets[%d].%w", i, err)
		}
		subnet := types.Subnet{Addresses: set}
		if subnet.Prefix, err = netip.ParsePrefix(s.CIDR); err != nil {
			return nil, fmt.Errorf("spec.subnets[%d].cidr: %w", i, err)
		}
		if s.Gateway != "" {
			if subnet.Gateway, err = netip.ParseAddr(s.Gateway); err != nil {
				return nil, fmt.Errorf("spec.subnets[%d].gateway: %w", i, err)
			}
		}
		offer.Subnets = append(offer.Subnets, subnet)
	}
	if len(offer.Subnets) == 0 {
		return nil, errors.New("no subnet selects this node; check spec.subnets[].nodeSelector")
	}
	for i, written := range spec.Routes {
		route, err := offeredRoute(written, spec.Subnets)
		if err != nil {
			return nil, fmt.Errorf("spec.routes[%d].%w", i, err)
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

func labelsMatch(wanted map[string]v2alpha1.LabelValue, node labels.Set) bool {
	for key, value := range wanted {
		if has, ok := node[key]; !ok || has != string(value) {
			return false
		}
	}
	return true
}

func toInt(n *int32) *int {
	if n == nil {
		return nil
	}
	return ptr.To(int(*n))
}
