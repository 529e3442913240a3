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
	Nodes    []netip.Addr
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
	l := List{Services: e.Services, Nodes: e.subnetsOfNodes(nodeSubnets)}
	spared := slices.Concat(l.Nodes, writtenIn(networks))
	for bits := roundingBits; bits <= maxRoundingBits; bits += roundingBits {
		l.Pods = rounded(e.Pods, bits, spared)
		if len(l.Pods) <= maxPrefixes {
			break
		}
	}
	l.Complete = true
	for _, ranges := range []*[]netip.Prefix{&l.Pods, &l.Services, &l.Nodes} {
		if len(*ranges) == 0 || len(*ranges) > maxPrefixes {
			l.Complete = false
		}
		*ranges = (*ranges)[:min(len(*ranges), maxPrefixes)]
	}
	return l
}

// HasAllPodsIn reports whether the pod range is known, and has had room in a list.
func (e Exact) HasAllPodsIn(l List) bool {
	// Both are sorted, and a list loses its end.
	return len(e.Pods) > 0 && slices.ContainsFunc(l.Pods, e.Pods[len(e.Pods)-1].Overlaps)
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

// rounded widens each range by some bits, but not into the spared prefixes.
func rounded(ranges []netip.Prefix, bits int, spared []netip.Prefix) []netip.Prefix {
	var all netipx.IPSetBuilder
	for _, r := range ranges {
		all.AddPrefix(netip.PrefixFrom(r.Addr(), max(r.Bits()-bits, min(r.Bits(), widestRounded))).Masked())
	}
	for _, prefix := range spared {
		all.RemovePrefix(prefix)
	}
	for _, r := range ranges {
		all.AddPrefix(r)
	}
	return setOf(&all).Prefixes()
}

// widestRounded keeps rounding within the largest private range of IPv4.
const widestRounded = 8

func setOf(builder *netipx.IPSetBuilder) *netipx.IPSet {
	set, _ := builder.IPSet() // It leaves out what is invalid.
	return set
}
