// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"cmp"
	"math/bits"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
)

// This file decides which of the cluster's ranges a link must leave to eth0:
//
//   - A route from a lease or an advertisement takes none.
//   - A route that someone has written takes a range, or a part of one, but no range that it is wider than.
//   - The link's own subnet takes all. The exceptions are its LoadBalancer addresses, and the ranges inside the nodes'
//     own LAN.
//   - The routes of the workload and of other links take what they would take without this link.
//
// A contest is one such comparison of routes and ranges. For example, the cluster's Services have 10.96.0.0/12, and
// net1 has the address 192.168.1.50/24:
//
//   - With a route to 10.0.0.0/8 on net1, takenBy returns 10.96.0.0/12, which cluster.go then leads back to eth0.
//   - With a route to 10.96.5.0/24 that someone has written, takenBy returns nothing. The cluster yields that part.
//   - With the same route from a DHCP server, takenBy returns 10.96.5.0/24.
//   - If a LoadBalancer Service has 192.168.1.200, takenBy also returns 192.168.1.200/32. The rest of the subnet stays
//     on net1.

// clusterRanges are the ranges that an administrator has listed, which may be nil, and those that the operator has
// found.
type clusterRanges struct {
	listed *netipx.IPSet
	found  clusterranges.List
}

func (c clusterRanges) isComplete() bool { return c.listed != nil || c.found.Complete }

func (c clusterRanges) isEmpty() bool { return len(c.protected()) == 0 && len(c.found.Balancers) == 0 }

// protected keeps the sources apart, because a wide entry of the administrator must not hide the ranges inside it.
func (c clusterRanges) protected() []netip.Prefix {
	var listed []netip.Prefix
	if c.listed != nil {
		listed = c.listed.Prefixes()
	}
	return slices.Concat(listed, c.found.Pods, c.found.Services)
}

// siteBits is the length of a whole site's IPv6 prefix.
const siteBits = 48

// againstLearned returns the ranges that no learned route may take. An entry such as fd00::/8 is more than any cluster has,
// and would take the advertised route to a Thread network.
func (c clusterRanges) againstLearned() *netipx.IPSet {
	var all netipx.IPSetBuilder
	for _, p := range c.protected() {
		if p.Addr().Is4() || p.Bits() >= siteBits || slices.Contains(c.found.Pods, p) {
			all.AddPrefix(p)
		}
	}
	return setOf(&all)
}

func setOf(builder *netipx.IPSetBuilder) *netipx.IPSet {
	set, _ := builder.IPSet() // It leaves out what is invalid.
	return set
}

// contest compares the routes of a pod's main table with the cluster's ranges, in one family.
type contest struct {
	clusterRanges
	family, eth0 int
	// links must leave the ranges to eth0.
	links sets.Set[int]
	addrs []netlink.Addr
}

// keepFormerRanges adds the ranges that a link's table already leads to eth0, unless the list is complete. A range that
// an incomplete list lacks is only unknown, and the pod may be using it. Small routes into the link's own subnet are
// for LoadBalancer addresses, which each list has in full.
func (c *contest) keepFormerRanges(present []netlink.Route, link int) {
	if c.isComplete() {
		return
	}
	subnets := podLinks{addrs: c.addrs}.subnets(link)
	c.found.Pods = slices.Clone(c.found.Pods)
	for _, r := range present {
		to := destination(r)
		isInSubnet := slices.ContainsFunc(subnets, func(subnet netip.Prefix) bool { return ipspec.Covers(subnet, to) })
		isSmall := to.Addr().BitLen()-to.Bits() < bits.Len(clusterranges.MaxBalancers)
		isForBalancers := to.IsSingleIP() || (isInSubnet && isSmall)
		if r.Table == firstClusterTable+link && !isForBalancers {
			c.found.Pods = append(c.found.Pods, to)
		}
	}
}

// takenBy returns what a link takes from eth0 and may not have. With SLAAC, that is all that an advertisement could
// take, because one can arrive while the agent is down.
func (c contest) takenBy(lister *routeLister, link int, hasSLAAC bool) ([]netip.Prefix, error) {
	own, err := lister.list(routeFilter{family: c.family, link: link, limit: maxListedRoutes})
	if err != nil {
		return nil, err
	}
	var candidates netipx.IPSetBuilder
	if hasSLAAC && c.family == netlink.FAMILY_V6 {
		candidates.AddSet(c.againstLearned())
	}
	subnets := podLinks{addrs: c.addrs}.subnets(link)
	for _, subnet := range subnets {
		addPrefixes(&candidates, c.keptInSubnet(subnet))
	}
	for _, r := range own {
		if to := destination(r); r.Table == unix.RT_TABLE_MAIN && isSpecific(to) && !slices.Contains(subnets, to) {
			addPrefixes(&candidates, partsIn(to, c.protected()))
		}
	}
	if len(setOf(&candidates).Ranges()) == 0 {
		return nil, nil
	}
	yielded, err := c.yielded(lister)
	if err != nil {
		return nil, err
	}
	candidates.RemoveSet(yielded)
	for _, r := range own {
		// The operator does not know the learned gateways. A server must not take any other address by naming it.
		if gateway, _ := netipx.FromStdIP(r.Gw); slices.Contains(c.found.Balancers, gateway) {
			candidates.Remove(gateway)
		}
	}
	isOfOtherFamily := func(p netip.Prefix) bool { return familyOf(p.Addr()) != c.family }
	return slices.DeleteFunc(setOf(&candidates).Prefixes(), isOfOtherFamily), nil
}

// keptInSubnet returns the parts of a link's own subnet that stay on eth0.
func (c contest) keptInSubnet(subnet netip.Prefix) (kept []netip.Prefix) {
	for _, balancer := range c.found.Balancers {
		if subnet.Contains(balancer) && !subnet.IsSingleIP() {
			kept = append(kept, netip.PrefixFrom(balancer, balancer.BitLen()))
		}
	}
	if slices.ContainsFunc(c.found.Nodes, subnet.Overlaps) {
		kept = append(kept, strictlyInside(subnet, slices.Concat(c.found.Pods, c.found.Services))...)
	}
	return kept
}

// yielded returns the destinations that the main table may send elsewhere than to eth0.
func (c contest) yielded(lister *routeLister) (*netipx.IPSet, error) {
	routes, err := lister.list(routeFilter{family: c.family, table: unix.RT_TABLE_MAIN, limit: maxListedRoutes})
	if err != nil {
		return nil, err
	}
	learned, err := c.learnedRoutes(lister)
	if err != nil {
		return nil, err
	}
	// Each route overrides the earlier ones, as a longer prefix or a lower metric does.
	slices.SortStableFunc(routes, func(a, b netlink.Route) int {
		return cmp.Or(slices.Compare(a.Dst.Mask, b.Dst.Mask), cmp.Compare(b.Priority, a.Priority))
	})
	var yielded netipx.IPSetBuilder
	for _, r := range routes {
		switch to := destination(r); {
		case r.LinkIndex == c.eth0:
			yielded.RemovePrefix(to)
		case !c.links.Has(r.LinkIndex):
			yielded.AddPrefix(to)
		case to.Bits() == 0:
		case slices.Contains(podLinks{addrs: c.addrs}.subnets(r.LinkIndex), to):
			yielded.RemovePrefix(to) // A wider route does not decide on the subnet, which follows below.
		case learned.Has(routeOnLink{to, r.LinkIndex, r.Priority}):
			yielded.AddSet(c.tooWideIn(to))
		default:
			yielded.AddSet(withoutPrefixes(to, strictlyInside(to, c.protected())))
		}
	}
	// The addresses show the subnets even if a flood of advertised routes has filled the list.
	for link := range c.links {
		for _, subnet := range (podLinks{addrs: c.addrs}).subnets(link) {
			yielded.AddSet(withoutPrefixes(subnet, c.keptInSubnet(subnet)))
		}
	}
	return setOf(&yielded), nil
}

// tooWideIn returns the part of a learned route that only too wide an entry of the administrator has.
func (c contest) tooWideIn(to netip.Prefix) *netipx.IPSet {
	var part netipx.IPSetBuilder
	addPrefixes(&part, partsIn(to, c.protected()))
	part.RemoveSet(c.againstLearned())
	return setOf(&part)
}

type routeOnLink struct {
	to           netip.Prefix
	link, metric int
}

// learnedRoutes returns those of the main table. The kernel's own protocol is that of advertised on-link prefixes.
func (c contest) learnedRoutes(lister *routeLister) (sets.Set[routeOnLink], error) {
	learned := sets.New[routeOnLink]()
	for _, protocol := range []uint8{unix.RTPROT_DHCP, unix.RTPROT_RA, unix.RTPROT_KERNEL} {
		routes, err := lister.list(
			routeFilter{family: c.family, table: unix.RT_TABLE_MAIN, protocol: protocol, limit: maxListedRoutes})
		if err != nil {
			return nil, err
		}
		for _, r := range routes {
			learned.Insert(routeOnLink{destination(r), r.LinkIndex, r.Priority})
		}
	}
	return learned, nil
}

// partsIn returns the parts of the ranges that are inside a prefix.
func partsIn(outer netip.Prefix, ranges []netip.Prefix) []netip.Prefix {
	if slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return ipspec.Covers(r, outer) }) {
		return []netip.Prefix{outer}
	}
	return strictlyInside(outer, ranges)
}

func strictlyInside(outer netip.Prefix, ranges []netip.Prefix) []netip.Prefix {
	var inside []netip.Prefix
	for _, r := range ranges {
		if r != outer && ipspec.Covers(outer, r) {
			inside = append(inside, r)
		}
	}
	return inside
}

func withoutPrefixes(outer netip.Prefix, holes []netip.Prefix) *netipx.IPSet {
	var rest netipx.IPSetBuilder
	rest.AddPrefix(outer)
	for _, hole := range holes {
		rest.RemovePrefix(hole)
	}
	return setOf(&rest)
}

func addPrefixes(set *netipx.IPSetBuilder, prefixes []netip.Prefix) {
	for _, p := range prefixes {
		set.AddPrefix(p)
	}
}
