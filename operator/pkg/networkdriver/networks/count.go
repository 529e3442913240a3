// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networks

import (
	"fmt"
	"iter"
	"maps"
	"math"
	"math/big"
	"net/netip"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// count counts the network's addresses.
func count(network *v2alpha1.CiliumNetworkDriverNetwork, addresses iter.Seq[*address], claims int) {
	status := &network.Status
	status.UsedAddresses, status.ReservedAddresses, status.FreeAddresses, status.Subnets = 0, 0, 0, nil
	status.Claims = int32(min(claims, math.MaxInt32))
	prefixes := prefixesOf(network)
	used, reserved := map[netip.Prefix]int64{}, map[netip.Prefix]int64{}
	left := map[string]*big.Int{} // by family
	for a := range addresses {
		of := used
		if a.inUse() {
			status.UsedAddresses++
		} else {
			status.ReservedAddresses++
			of = reserved
		}
		if i := slices.IndexFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(a.addr) }); i >= 0 {
			of[prefixes[i]]++
		}
	}
	for i := range network.Spec.Subnets {
		s := &network.Spec.Subnets[i]
		set, err := network.Spec.Addresses(i)
		if err != nil {
			continue // The Ready condition reports the invalid subnet.
		}
		prefix, err := netip.ParsePrefix(s.CIDR)
		if err != nil {
			continue
		}
		// Addresses that are no longer allocatable may still be in use, so the difference can be negative.
		free := max(v2alpha1.CountAddresses(set)-used[prefix]-reserved[prefix], 0)
		status.Subnets = append(status.Subnets, v2alpha1.NetworkSubnetStatus{CIDR: s.CIDR, Used: used[prefix], Reserved: reserved[prefix], Free: free})
		if free > math.MaxInt64-status.FreeAddresses {
			status.FreeAddresses = math.MaxInt64
		} else {
			status.FreeAddresses += free
		}
		family := "IPv4"
		if prefix.Addr().Is6() {
			family = "IPv6"
		}
		if left[family] == nil {
			left[family] = new(big.Int)
		}
		if exact := new(big.Int).Sub(v2alpha1.SizeOfSet(set), big.NewInt(used[prefix]+reserved[prefix])); exact.Sign() > 0 {
			left[family].Add(left[family], exact)
		}
	}
	var words []string
	for _, family := range slices.Sorted(maps.Keys(left)) {
		words = append(words, rounded(left[family])+" "+family)
	}
	status.Free = strings.Join(words, ", ")
}

// large is the smallest count that is shown as a power of two.
const large = 1_000_000

// rounded formats n exactly or, if it is large, as the nearest power of two.
func rounded(n *big.Int) string {
	if n.Cmp(big.NewInt(large)) < 0 {
		return n.String()
	}
	power := n.BitLen() - 1
	if n.Bit(power-1) == 1 {
		power++
	}
	return fmt.Sprintf("2^%d", power)
}

// prefixesOf returns the network's subnets.
func prefixesOf(network *v2alpha1.CiliumNetworkDriverNetwork) (prefixes []netip.Prefix) {
	for _, s := range network.Spec.Subnets {
		if prefix, err := netip.ParsePrefix(s.CIDR); err == nil {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes
}
