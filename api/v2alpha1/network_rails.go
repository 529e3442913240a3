// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// MaxPerNodeRoutes limits the result of [CiliumNetworkDriverNetworkSpec.PerNodeRoutes] on each rail.
const MaxPerNodeRoutes = 16

// IfName returns the name of the rail's interface in a pod.
func (r NetworkRail) IfName() string { return cmp.Or(r.PodIfName, r.Pool) }

// AllowedPools returns the pools whose devices can join the network. An empty list means all pools. For a network with
// the field device, the name of its wish's pool stands for its NIC, which a node may have in another pool.
func (s *CiliumNetworkDriverNetworkSpec) AllowedPools() []string {
	pools := slices.Clone(s.Pools)
	if s.Device != nil {
		pools = append(pools, s.Device.PoolName())
	}
	for _, rail := range s.Rails {
		pools = append(pools, rail.Pool)
	}
	return pools
}

// OnRail returns a network without rails that is the same to the rail's devices. The copy is shallow.
func (s *CiliumNetworkDriverNetworkSpec) OnRail(rail NetworkRail) *CiliumNetworkDriverNetworkSpec {
	plain := *s
	plain.Rails = nil
	plain.Pools = []string{rail.Pool}
	plain.Vlan = ptr.Deref(rail.Vlan, s.Vlan)
	plain.Subnets = nil
	for _, subnet := range s.Subnets {
		if subnet.Pool == "" || subnet.Pool == rail.Pool {
			plain.Subnets = append(plain.Subnets, subnet)
		}
	}
	if s.PolicyRouting == nil && len(s.Subnets) > 0 && (s.Interface == nil || s.Interface.VRF == nil) {
		plain.PolicyRouting = &NetworkPolicyRouting{}
	}
	return &plain
}

// Segments returns the network as it is on each of its rails, or the network itself if it has no rails. In each, the
// field pools has the result of AllowedPools.
func (s *CiliumNetworkDriverNetworkSpec) Segments() []*CiliumNetworkDriverNetworkSpec {
	if s.Device != nil {
		plain := *s
		plain.Pools = []string{s.Device.PoolName()}
		return []*CiliumNetworkDriverNetworkSpec{&plain}
	}
	if len(s.Rails) == 0 {
		return []*CiliumNetworkDriverNetworkSpec{s}
	}
	segments := make([]*CiliumNetworkDriverNetworkSpec, len(s.Rails))
	for i, rail := range s.Rails {
		segments[i] = s.OnRail(rail)
	}
	return segments
}

// HasPerNodeSubnets reports whether the network gives nodes their own prefixes.
func (s *CiliumNetworkDriverNetworkSpec) HasPerNodeSubnets() bool {
	return slices.ContainsFunc(s.Subnets, func(subnet NetworkSubnet) bool { return subnet.PerNode != nil })
}

// PerNodeRoutes returns the fewest destinations that cover the prefixes of all nodes.
func (s *CiliumNetworkDriverNetworkSpec) PerNodeRoutes() []netip.Prefix {
	var all netipx.IPSetBuilder
	for _, subnet := range s.Subnets {
		if subnet.PerNode != nil {
			all.AddPrefix(subnet.Prefix())
		}
	}
	return build(&all).Prefixes()
}

// Prefix returns the subnet's cidr, or the zero value if it is invalid.
func (s *NetworkSubnet) Prefix() netip.Prefix {
	prefix, _ := netip.ParsePrefix(s.CIDR)
	return prefix
}

// Prefix returns the cidr, or the zero value if it is invalid.
func (p NodePrefix) Prefix() netip.Prefix {
	prefix, _ := netip.ParsePrefix(p.CIDR)
	return prefix
}

// Source returns where the prefixes of nodes come from, or "" if all nodes share the subnet.
func (s *NetworkSubnet) Source() PrefixSource {
	if s.PerNode == nil {
		return ""
	}
	return cmp.Or(s.PerNode.Source, PrefixCarved)
}

// Selects reports whether a node with the labels uses the subnet.
func (s *NetworkSubnet) Selects(labels map[string]string) bool {
	if s.NodeSelector == nil {
		return true
	}
	for key, value := range s.NodeSelector.MatchLabels {
		if has, ok := labels[key]; !ok || has != string(value) {
			return false
		}
	}
	return true
}

// ForPrefix returns the ordinary subnet that a node has with its prefix of a perNode subnet, and the addresses in it. An
// error completes the sentence "prefix CIDR ...".
func (s *NetworkSubnet) ForPrefix(p NodePrefix) (NetworkSubnet, *netipx.IPSet, error) {
	own := NetworkSubnet{CIDR: p.CIDR, Gateway: p.Gateway, Exclude: s.Exclude}
	prefix := p.Prefix()
	if offset := s.PerNode.GatewayOffset; own.Gateway == "" && offset != nil {
		gateway, ok := ipspec.AddressAt(prefix, int64(*offset))
		if !ok {
			return own, nil, fmt.Errorf("is too small for gatewayOffset %d", *offset)
		}
		own.Gateway = gateway.String()
	}
	if problem := gatewayProblem(own.Gateway, prefix); problem != "" {
		return own, nil, fmt.Errorf("cannot have gateway %s: %s", own.Gateway, problem)
	}
	if gateway, _ := netip.ParseAddr(own.Gateway); !prefix.Contains(gateway) && s.Prefix().Contains(gateway) {
		return own, nil, fmt.Errorf("cannot have gateway %s, which a pod of another node could get", gateway)
	}
	for _, offsets := range s.PerNode.ExcludeOffsets {
		if from, ok := ipspec.AddressAt(prefix, int64(offsets.From)); ok {
			to, _ := ipspec.AddressAt(prefix, int64(offsets.To))
			excluded := netipx.IPRangeFrom(from, cmp.Or(to, netipx.PrefixLastIP(prefix)))
			own.Exclude = append(slices.Clip(own.Exclude), excluded.String())
		}
	}
	hosts, err := own.hosts(prefix)
	if err != nil || !hosts.OverlapsPrefix(prefix) {
		return own, nil, errors.New("has no allocatable address")
	}
	return own, hosts, nil
}
