// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"fmt"
	"math"
	"math/big"
	"net/netip"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// Addresses returns the addresses of the i-th subnet of a valid network that are allocated dynamically.
func (s *CiliumNetworkDriverNetworkSpec) Addresses(i int) (*netipx.IPSet, error) {
	subnet, err := s.Subnets[i].Addresses()
	if err != nil {
		return nil, err
	}
	return ipspec.Without(subnet, s.Routers(), s.keptOnEth0()), nil
}

// ManagedAddresses returns the addresses that the network allocates, dynamically or from its staticRanges. A subnet
// that cannot be parsed has none.
func (s *CiliumNetworkDriverNetworkSpec) ManagedAddresses() *netipx.IPSet {
	return s.collect(func(sets subnetSets) *netipx.IPSet { return sets.managed })
}

// collect returns the union of one set of each subnet, without the routers and keepOnEth0.
func (s *CiliumNetworkDriverNetworkSpec) collect(pick func(subnetSets) *netipx.IPSet) *netipx.IPSet {
	var union netipx.IPSetBuilder
	for i := range s.Subnets {
		if sets, err := s.Subnets[i].sets(); err == nil {
			union.AddSet(pick(sets))
		}
	}
	return ipspec.Without(build(&union), s.Routers(), s.keptOnEth0())
}

// keptOnEth0 returns the addresses of keepOnEth0. They are never allocated, because no other pod would reach them.
func (s *CiliumNetworkDriverNetworkSpec) keptOnEth0() *netipx.IPSet {
	return ipspec.ValidSet(s.KeepOnEth0)
}

// Routers returns the gateways and next hops. They are never allocated, because a pod with a router's address would
// cut off all other pods.
func (s *CiliumNetworkDriverNetworkSpec) Routers() *netipx.IPSet {
	var routers netipx.IPSetBuilder
	add := func(text string) {
		if addr, err := netip.ParseAddr(text); err == nil {
			routers.Add(addr)
		}
	}
	for _, subnet := range s.Subnets {
		add(subnet.Gateway)
	}
	for _, route := range s.Routes {
		add(route.Via)
	}
	if p := s.PolicyRouting; p != nil && p.Derive != nil {
		for _, cidr := range s.prefixes() {
			if router, ok := p.Derive.nextHop(cidr); ok {
				routers.Add(router)
			}
		}
	}
	return build(&routers)
}

// prefixes returns the subnets that can be parsed.
func (s *CiliumNetworkDriverNetworkSpec) prefixes() (prefixes []netip.Prefix) {
	for _, subnet := range s.Subnets {
		if cidr, err := ipspec.ParseSubnet(subnet.CIDR); err == nil {
			prefixes = append(prefixes, cidr)
		}
	}
	return prefixes
}

// build returns the builder's set. The builder skips invalid values, such as a reversed range, and Validate reports
// them.
func build(b *netipx.IPSetBuilder) *netipx.IPSet {
	set, _ := b.IPSet()
	return set
}

// nextHop returns the next hop of the routes derived from the subnet's addresses. It returns false for a /31, where
// each address is the other's next hop and only the ranges can specify which one belongs to the router.
func (d *DerivedRoutes) nextHop(cidr netip.Prefix) (netip.Addr, bool) {
	if !cidr.Addr().Is4() || int(d.RouteDstPrefixLen) >= cidr.Bits() {
		return netip.Addr{}, false
	}
	last := int64(1)<<(32-cidr.Bits()) - 2
	if d.NexthopNetAddrOffset < 1 || d.NexthopNetAddrOffset > last {
		return netip.Addr{}, false
	}
	return ipspec.AddressAt(cidr, d.NexthopNetAddrOffset)
}

// Addresses returns the addresses of a valid subnet that are allocated dynamically, without considering the network's
// routes.
func (s *NetworkSubnet) Addresses() (*netipx.IPSet, error) {
	sets, err := s.sets()
	return sets.dynamic, err
}

// subnetSets are the addresses of a subnet. Each set contains the next.
type subnetSets struct {
	// hosts are all addresses that a device may have.
	hosts *netipx.IPSet
	// managed are the hosts in ranges and staticRanges.
	managed *netipx.IPSet
	// dynamic are the managed addresses outside staticRanges.
	dynamic *netipx.IPSet
}

func (s *NetworkSubnet) sets() (subnetSets, error) {
	cidr, err := ipspec.ParseSubnet(s.CIDR)
	if err != nil {
		return subnetSets{}, fmt.Errorf("cidr: %w", err)
	}
	hosts, err := s.hosts(cidr)
	if err != nil {
		return subnetSets{}, err
	}
	static, err := setOf(s.StaticRanges)
	if err != nil {
		return subnetSets{}, fmt.Errorf("staticRanges%w", err)
	}
	ranges := hosts
	if len(s.Ranges) > 0 {
		ranges, err = setOf(s.Ranges)
		if err != nil {
			return subnetSets{}, fmt.Errorf("ranges%w", err)
		}
	}
	managed := ipspec.Without(hosts, ipspec.Without(hosts, ranges, static))
	return subnetSets{hosts: hosts, managed: managed, dynamic: ipspec.Without(managed, static)}, nil
}

func (s *NetworkSubnet) hosts(cidr netip.Prefix) (*netipx.IPSet, error) {
	var set netipx.IPSetBuilder
	set.AddPrefix(cidr)
	for _, edge := range []netip.Addr{cidr.Addr(), netipx.PrefixLastIP(cidr)} {
		if s.PerNode == nil && !ipspec.IsHost(edge, cidr) { // the edges can be hosts of a node's /31
			set.Remove(edge)
		}
	}
	for i, value := range s.Exclude {
		excluded, err := ipspec.ParseRange(value)
		if err != nil {
			return nil, fmt.Errorf("exclude[%d]: %w", i, err)
		}
		set.RemoveRange(excluded)
	}
	if s.Gateway != "" {
		gateway, err := ipspec.ParseAddress(s.Gateway)
		if err != nil {
			return nil, fmt.Errorf("gateway: %w", err)
		}
		set.Remove(gateway)
	}
	return set.IPSet()
}

// setOf returns the union of the ranges. An error starts with the index of the range.
func setOf(ranges []AddressRange) (*netipx.IPSet, error) {
	var set netipx.IPSetBuilder
	for i, r := range ranges {
		parsed, err := ipspec.ParseRange(r.From + "-" + r.To)
		if err != nil {
			return nil, fmt.Errorf("[%d]: %s to %s is not a range of addresses", i, r.From, r.To)
		}
		set.AddRange(parsed)
	}
	return set.IPSet()
}

// CountAddresses returns the number of addresses in a set, at most MaxInt64.
func CountAddresses(set *netipx.IPSet) int64 {
	count := SizeOfSet(set)
	if !count.IsInt64() {
		return math.MaxInt64
	}
	return count.Int64()
}

// SizeOfSet returns the number of addresses in a set.
func SizeOfSet(set *netipx.IPSet) *big.Int {
	count := new(big.Int)
	for _, r := range set.Ranges() {
		count.Add(count, SizeOfRange(r))
	}
	return count
}

// SizeOfRange returns the number of addresses in a range.
func SizeOfRange(r netipx.IPRange) *big.Int {
	from, to := new(big.Int).SetBytes(r.From().AsSlice()), new(big.Int).SetBytes(r.To().AsSlice())
	return to.Sub(to, from).Add(to, big.NewInt(1))
}
