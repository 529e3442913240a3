// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package clusterranges

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// Exact has the ranges that are in real use. Each field is sorted.
type Exact struct {
	// Pods are the ranges of single nodes. They are empty if the pod range is unknown.
	Pods     []netip.Prefix
	Services []netip.Prefix
	// Nodes includes the API servers.
	Nodes []netip.Addr

	// pools are the ranges from which nodes will take further pod ranges, if those are known.
	pools      []netip.Prefix
	apiServers []netip.Addr
	// gap says why Pods lacks some pods.
	gap Gap
}

// Overlap returns the lowest range that a subnet overlaps. The nodes' own LAN overlaps none: the nodes already tell its
// hosts from the ranges inside it, and so do their pods.
func (e Exact) Overlap(subnet netip.Prefix) (_ Overlap, found bool) {
	if slices.ContainsFunc(e.Nodes, subnet.Contains) {
		return Overlap{}, false
	}
	if i := slices.IndexFunc(e.Services, subnet.Overlaps); i >= 0 {
		return Overlap{subnet, e.Services[i], OfServices}, true
	}
	if i := slices.IndexFunc(e.Pods, subnet.Overlaps); i >= 0 {
		return Overlap{subnet, e.Pods[i], OfPods}, true
	}
	return Overlap{}, false
}

// Overlaps returns the overlaps of a network's subnets.
func (e Exact) Overlaps(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) (overlaps []Overlap) {
	if !spec.SharesRoutesWithEth0() {
		return nil
	}
	for _, subnet := range spec.Subnets {
		if overlap, found := e.Overlap(subnet.Prefix()); found {
			overlaps = append(overlaps, overlap)
		}
	}
	return overlaps
}

const (
	// maxPrefixes limits each kind of range in a list. A pod with a preferred route gets a rule for each.
	maxPrefixes = 128
	// roundingBits makes room for 16 nodes in each rounded range. Wider ranges would hide more of other networks.
	roundingBits = 4
	// maxRoundingBits is enough for the scattered ranges of 5,000 nodes.
	maxRoundingBits = 3 * roundingBits
)

// List returns the part of a list that all nodes have in common. nodeSubnets are those that agents have reported.
func (e Exact) List(networks []v2alpha1.CiliumNetworkDriverNetwork, nodeSubnets []netip.Prefix) List {
	nodes := e.subnetsOfNodes(nodeSubnets)
	spared := slices.Concat(nodes, writtenIn(networks))
	var pods []netip.Prefix
	for bits := roundingBits; bits <= maxRoundingBits; bits += roundingBits {
		pods = e.widened(bits, spared)
		if len(pods) <= maxPrefixes {
			break
		}
	}
	vital, public := e.splitOffPublic(nodes)

	l := List{Pods: firstOf(pods), Services: firstOf(e.Services), Nodes: firstOf(slices.Concat(vital, public))}
	slices.SortFunc(l.Nodes, netipx.ComparePrefix)
	switch {
	case len(pods) == 0:
		l.Gap = GapPods
	case e.gap != "":
		l.Gap = e.gap
	case len(pods) > maxPrefixes:
		l.Gap = GapManyPodRanges
	case len(e.Services) == 0 || len(e.Services) > maxPrefixes:
		l.Gap = GapServices
	case len(nodes) == 0 || len(vital) > maxPrefixes:
		l.Gap = GapNodes
	}
	l.Complete = l.Gap == ""
	return l
}

func firstOf(ranges []netip.Prefix) []netip.Prefix { return ranges[:min(len(ranges), maxPrefixes)] }

// splitOffPublic separates the nodes' public addresses, which a list may lack. A cloud scatters them, so that a large
// cluster has more than a list can hold, and a router of any network reaches them.
func (e Exact) splitOffPublic(nodes []netip.Prefix) (vital, public []netip.Prefix) {
	for _, p := range nodes {
		if p.Addr().IsPrivate() || slices.ContainsFunc(e.apiServers, p.Contains) {
			vital = append(vital, p)
		} else {
			public = append(public, p)
		}
	}
	return vital, public
}

// subnetsOfNodes has whole subnets, so that a new node on a known LAN changes no list.
func (e Exact) subnetsOfNodes(reported []netip.Prefix) []netip.Prefix {
	var nodes netipx.IPSetBuilder
	for _, node := range e.Nodes {
		nodes.Add(node)
	}
	addresses := setOf(&nodes)
	for _, subnet := range reported {
		if subnet.Bits() > 0 && addresses.OverlapsPrefix(subnet) {
			nodes.AddPrefix(subnet)
		}
	}
	return setOf(&nodes).Prefixes()
}

// writtenIn returns the networks' subnets, and the destinations of their routes other than default routes.
func writtenIn(networks []v2alpha1.CiliumNetworkDriverNetwork) (written []netip.Prefix) {
	for i := range networks {
		if !networks[i].Spec.SharesRoutesWithEth0() {
			continue
		}
		for _, segment := range networks[i].Spec.Segments() {
			for _, subnet := range segment.Subnets {
				written = append(written, subnet.Prefix())
			}
			for _, route := range segment.Routes {
				to, _ := ipspec.ParseDestination(route.To) // The condition Ready reports an invalid route.
				written = append(written, to)
			}
		}
	}
	return slices.DeleteFunc(written, func(p netip.Prefix) bool { return p.Bits() <= 0 })
}

// widened returns the pod ranges with room for more nodes, but not in the spared prefixes. A range in a pool grows to
// that pool, and any other by some bits.
func (e Exact) widened(bits int, spared []netip.Prefix) []netip.Prefix {
	var all netipx.IPSetBuilder
	for _, r := range e.Pods {
		if !slices.ContainsFunc(e.pools, r.Overlaps) {
			all.AddPrefix(netip.PrefixFrom(r.Addr(), max(r.Bits()-bits, min(r.Bits(), widestRounded))).Masked())
		}
	}
	for _, prefix := range spared {
		all.RemovePrefix(prefix)
	}
	for _, pool := range e.pools {
		all.AddSet(withoutSpared(pool, spared))
	}
	for _, r := range e.Pods {
		all.AddPrefix(r)
	}
	return setOf(&all).Prefixes()
}

// withoutSpared keeps a pool in few pieces. A route that is wider than the pool takes none of it anyway, and a node's
// single address belongs on eth0 too.
func withoutSpared(pool netip.Prefix, spared []netip.Prefix) *netipx.IPSet {
	var rest netipx.IPSetBuilder
	rest.AddPrefix(pool)
	for _, prefix := range spared {
		if ipspec.Covers(pool, prefix) && !prefix.IsSingleIP() {
			rest.RemovePrefix(prefix)
		}
	}
	return setOf(&rest)
}

// widestRounded keeps rounding within the largest private range of IPv4.
const widestRounded = 8

func setOf(builder *netipx.IPSetBuilder) *netipx.IPSet {
	set, _ := builder.IPSet() // It leaves out what is invalid.
	return set
}
