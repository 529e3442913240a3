// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netsettings

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go4.org/netipx"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/policyroute"
	"github.com/cilium/networkdriver/pkg/problem"
)

// OnPool returns the network as it is for a pool's devices, and their interface name if the pool is a rail. A
// network that names its device can use any pool, so the caller must check its wish.
func OnPool(spec *v2alpha1.CiliumNetworkDriverNetworkSpec, pool string,
) (_ *v2alpha1.CiliumNetworkDriverNetworkSpec, ifName string, _ error) {
	field := "pools"
	for _, rail := range spec.Rails {
		field = "rails"
		if rail.Pool == pool {
			return spec.OnRail(rail), rail.IfName(), nil
		}
	}
	if allowed := spec.AllowedPools(); spec.Device == nil && len(allowed) > 0 && !slices.Contains(allowed, pool) {
		return nil, "", problem.PoolRefused.Wrap(fmt.Errorf("the device is from pool %s, but spec.%s allows only %s",
			pool, field, strings.Join(allowed, ", ")))
	}
	return spec, "", nil
}

// WithoutLive returns the settings that a running pod keeps. It follows the spec's LiveSettings.
func (n Network) WithoutLive() Network {
	n.Bandwidth = Bandwidth{}
	return n
}

// Of converts a network's spec to the settings that are the same on every node.
func Of(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) *Network {
	n := &Network{VLAN: int(spec.Vlan), VLANPriority: int(spec.VlanPriority), MTU: int(spec.MTU)}
	if spec.VlanProtocol != v2alpha1.VlanProtocol8021Q {
		n.VLANProtocol = spec.VlanProtocol
	}
	if vf := spec.VF; vf != nil {
		n.VF = VFRights{
			Trust: vf.Trust, SpoofCheck: vf.SpoofCheck, LinkState: vf.LinkState,
			MinTxRate: toInt(vf.MinTxRate), MaxTxRate: toInt(vf.MaxTxRate),
		}
	}
	n.PartitionKey = uint16(spec.PartitionKey)
	if spec.RDMA != nil && spec.RDMA.TrafficClass != nil {
		n.TrafficClass = new(uint8(*spec.RDMA.TrafficClass))
	}
	if i := spec.Interface; i != nil {
		n.Interface = InterfaceSettings{
			ARPIgnore: toInt(i.ARPIgnore), ARPAnnounce: toInt(i.ARPAnnounce), RPFilter: toInt(i.RPFilter),
			Forwarding: i.Forwarding, AcceptRA: toInt(i.AcceptRA),
		}
		n.Link = linkSettings(i)
	}
	n.Wish = spec.Wish()
	if n.Wish != nil {
		n.PodCapabilities = n.Wish.PodCapabilities
	}
	n.DHCP = spec.DHCP
	n.Routes = routesWithoutSubnet(spec)
	if spec.SLAAC != nil {
		n.SLAAC = &SLAAC{DefaultRoute: spec.SLAAC.DefaultRoute, Reuse: spec.KeepFor() > 0}
	}
	n.Bandwidth.Egress, n.Bandwidth.Ingress = spec.Bandwidth.Rates()
	n.ReachableFromNode = spec.ReachableFromNode
	n.KeepOnEth0 = ipspec.ValidRanges(spec.KeepOnEth0)
	n.Policy = spec.Policy
	n.AllowSpoofing = spec.AllowSpoofing
	n.AllowInfrastructure = spec.AllowInfrastructure
	n.AllowsChosenMAC = spec.AllowChosenMAC
	n.ForVirtualMachines = spec.AddressOwner == v2alpha1.AddressOwnerVirtualMachine
	n.Detection = spec.DuplicateAddressDetection
	if n.Detection == "" {
		n.Ranges = rangesOf(spec)
	}
	if len(spec.Subnets) == 0 {
		n.Derive = deriveConfig(spec)
	} else {
		n.PolicyRouting = spec.PolicyRouting != nil
	}
	return n
}

// rangesOf returns the addresses of all ranges and static ranges. The result is never nil.
func rangesOf(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) *netipx.IPSet {
	var ranges []string
	for _, subnet := range spec.Subnets {
		for _, r := range slices.Concat(subnet.Ranges, subnet.StaticRanges) {
			ranges = append(ranges, r.From+"-"+r.To)
		}
	}
	return ipspec.ValidSet(ranges)
}

// linkSettings returns nil if the network sets no link settings, so that the device's record omits them.
func linkSettings(i *v2alpha1.NetworkInterface) *LinkSettings {
	link := LinkSettings{
		SysctlIPv4: i.SysctlIPv4.Map(), SysctlIPv6: i.SysctlIPv6.Map(),
		AllMulticast: i.AllMulticast, Promiscuous: i.Promiscuous, Tuning: i.NetworkTuning,
		Sizes: Sizes{
			GSO: uint32(i.GSOMaxSize), GRO: uint32(i.GROMaxSize),
			GSOIPv4: uint32(i.GSOIPv4MaxSize), GROIPv4: uint32(i.GROIPv4MaxSize),
		},
	}
	if i.Features != nil && len(*i.Features) > 0 {
		link.Features = *i.Features
	}
	if i.VRF != nil {
		link.VRF = VRF{Name: i.VRF.Name, Table: int(i.VRF.Table)}
	}
	if reflect.ValueOf(link).IsZero() {
		return nil
	}
	return &link
}

// deriveConfig returns how the network derives routes from addresses, or nil if it derives none.
func deriveConfig(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) *policyroute.Config {
	p := spec.PolicyRouting
	if p == nil || p.Derive == nil {
		return nil
	}
	return &policyroute.Config{
		NexthopOffset: p.Derive.NexthopNetAddrOffset, DstPrefixLen: int(p.Derive.RouteDstPrefixLen),
	}
}

func toInt(n *int32) *int {
	if n == nil {
		return nil
	}
	return ptr.To(int(*n))
}
