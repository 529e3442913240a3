// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// subnetCount counts the addresses of a subnet.
type subnetCount struct {
	prefix netip.Prefix
	// dynamic holds the addresses that can be free.
	dynamic        *netipx.IPSet
	used, reserved int64
	// taken counts the used and reserved addresses in dynamic. The other addresses are static IPs, or come from a
	// former range.
	taken int64
}

// subnetCounts returns a count for each valid subnet. The Ready condition reports the invalid subnets.
func subnetCounts(network *v2alpha1.CiliumNetworkDriverNetwork, assigned *netipx.IPSet) (counts []*subnetCount) {
	spec := &network.Spec
	skipped := ipspec.ValidSet(network.Status.LoadBalancerAddresses)
	for i := range spec.Subnets {
		prefix, prefixErr := netip.ParsePrefix(spec.Subnets[i].CIDR)
		if set, err := spec.Addresses(i); err == nil && prefixErr == nil {
			if spec.Subnets[i].PerNode != nil {
				set = intersection(set, assigned)
			}
			counts = append(counts, &subnetCount{prefix: prefix, dynamic: ipspec.Without(set, skipped)})
		}
	}
	return counts
}

func intersection(a, b *netipx.IPSet) *netipx.IPSet {
	var both netipx.IPSetBuilder
	both.AddSet(b)
	both.Intersect(a)
	set, _ := both.IPSet() // it got only valid sets
	return set
}

func (c *subnetCount) add(a *address) {
	if a.inUse() {
		c.used++
	} else {
		c.reserved++
	}
	if c.dynamic.Contains(a.addr) {
		c.taken++
	}
}

// count counts the network's addresses. In a perNode subnet, only those in assigned can be free. It may be nil.
func count(network *v2alpha1.CiliumNetworkDriverNetwork, addresses iter.Seq[*address], claims int,
	assigned *netipx.IPSet,
) {
	status := &network.Status
	status.UsedAddresses = 0
	status.ReservedAddresses = 0
	status.FreeAddresses = 0
	status.Subnets = nil
	status.Claims = int32(min(claims, math.MaxInt32))
	subnets := subnetCounts(network, assigned)
	for a := range addresses {
		if a.inUse() {
			status.UsedAddresses++
		} else {
			status.ReservedAddresses++
		}
		if i := slices.IndexFunc(subnets, func(c *subnetCount) bool { return c.prefix.Contains(a.addr) }); i >= 0 {
			subnets[i].add(a)
		}
	}
	left := map[string]*big.Int{} // keyed by IP family
	for _, c := range subnets {
		free := v2alpha1.CountAddresses(c.dynamic) - c.taken
		status.Subnets = append(status.Subnets,
			v2alpha1.NetworkSubnetStatus{CIDR: c.prefix.String(), Used: c.used, Reserved: c.reserved, Free: free})
		status.FreeAddresses += min(free, math.MaxInt64-status.FreeAddresses)
		family := "IPv4"
		if c.prefix.Addr().Is6() {
			family = "IPv6"
		}
		if left[family] == nil {
			left[family] = new(big.Int)
		}
		left[family].Add(left[family], new(big.Int).Sub(v2alpha1.SizeOfSet(c.dynamic), big.NewInt(c.taken)))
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
