// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package clusterranges knows the addresses that a pod reaches through eth0, and that no second network may take.
//
// The operator finds the [Exact] ranges. An agent watches nothing cluster-wide, so it gets a short [List] of them in an
// annotation of its NodeConfig.
package clusterranges

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Annotation is the key of a NodeConfig's [List].
const Annotation = "networkdriver.cilium.io/cluster-ranges"

// MaxBalancers limits the LoadBalancer addresses of a list, because tenants can create any number.
const MaxBalancers = 128

// List is what the operator tells one agent. It is not changed once it is made.
type List struct {
	// Pods are rounded, so they can include addresses that no pod has. They are empty if the pod range is unknown.
	Pods     []netip.Prefix `json:"pods,omitempty"`
	Services []netip.Prefix `json:"services,omitempty"`
	// Nodes are the subnets of the Nodes' addresses, and the addresses whose subnet is unknown.
	Nodes []netip.Prefix `json:"nodes,omitempty"`
	// Complete is true if the three fields above are all known, and none was too long.
	Complete bool `json:"complete,omitempty"`
	// Gap says why the list is not complete.
	Gap Gap `json:"gap,omitempty"`
	// Balancers are the addresses of LoadBalancer Services in the subnets of this node.
	Balancers []netip.Addr `json:"balancers,omitempty"`
	// Overlaps are those of the subnets of this node's pods.
	Overlaps []Overlap `json:"overlaps,omitempty"`
}

// MayOverlap reports whether a subnet of the network overlaps the list's pods or Services. The nodes' LAN does not
// count.
func (l List) MayOverlap(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) bool {
	if !spec.SharesRoutesWithEth0() {
		return false
	}
	for _, subnet := range spec.Subnets {
		overlaps := subnet.Prefix().Overlaps
		isLAN := slices.ContainsFunc(l.Nodes, overlaps)
		if !isLAN && slices.ContainsFunc(slices.Concat(l.Pods, l.Services), overlaps) {
			return true
		}
	}
	return false
}

// Gap is a reason why a list is not complete.
type Gap string

// The gaps.
const (
	GapPods          Gap = "pods"
	GapClusterMesh   Gap = "clusterMesh"
	GapManyPodRanges Gap = "manyPodRanges"
	GapServices      Gap = "services"
	GapNodes         Gap = "nodes"
)

// LacksPods reports whether some pods may be outside the list's ranges.
func (g Gap) LacksPods() bool { return g == GapPods || g == GapClusterMesh || g == GapManyPodRanges }

// Cause describes the gap.
func (g Gap) Cause() string {
	switch g {
	case GapPods:
		return "the cluster's pod range is unknown"
	case GapClusterMesh:
		return "Cilium has a cluster-id, and the pod ranges of a Cluster Mesh's other clusters are unknown"
	case GapManyPodRanges:
		return fmt.Sprintf("the cluster has more than %d separate pod ranges", maxPrefixes)
	case GapServices:
		return fmt.Sprintf("the cluster has no ServiceCIDR that the operator can read, or more than %d", maxPrefixes)
	case GapNodes:
		return fmt.Sprintf("the nodes have no addresses, or private ones in more than %d subnets", maxPrefixes)
	}
	return "the operator has not found them all"
}

const (
	unknownCause = "a preferred route would cut the pod off from the cluster, whose ranges are unknown"
	unknownFix   = "ask an administrator to list the node, pod and Service ranges in the Helm value clusterCIDRs " +
		"(--cluster-cidrs)"
)

// ErrUnknown refuses a preferred route on a node that has neither a complete list nor clusterCIDRs.
var ErrUnknown = problem.Errorf(unknownCause).Fix(unknownFix)

// Refusal is the message of [ErrUnknown] with the cause of the gap.
func (g Gap) Refusal() string {
	return problem.Sprintf("%s: %s", unknownCause, g.Cause()).Fix(unknownFix)
}

// Format returns the annotation's value.
func (l List) Format() string {
	encoded, _ := json.Marshal(l) // All fields can be encoded.
	return string(encoded)
}

// Parse returns the list in the annotations of a NodeConfig, or nil if there is none that it can read.
func Parse(annotations map[string]string) *List {
	l := &List{}
	if err := json.Unmarshal([]byte(annotations[Annotation]), l); err != nil {
		return nil
	}
	// A default route among the ranges would take everything from the second networks.
	isUnusable := func(p netip.Prefix) bool { return p.Bits() <= 0 || p != p.Masked() }
	if slices.ContainsFunc(slices.Concat(l.Pods, l.Services, l.Nodes), isUnusable) {
		return nil
	}
	return l
}

// Kinds of ranges.
const (
	OfPods     = "pod"
	OfServices = "Service"
)

// Overlap is a subnet that has addresses in common with a range that the cluster uses.
type Overlap struct {
	Subnet netip.Prefix `json:"subnet"`
	Range  netip.Prefix `json:"range"`
	// Kind is OfPods or OfServices.
	Kind string `json:"kind"`
}

// OverlapFix is the only remedy for an [Overlap], because no route can serve both.
const OverlapFix = "use a subnet outside the cluster's pod and Service ranges"

// Cause describes the overlap and its effect.
func (o Overlap) Cause() string {
	return fmt.Sprintf("the subnet %s overlaps the cluster's %s range %s, so a pod cannot reach both",
		o.Subnet, o.Kind, o.Range)
}

// Message is the cause with its fix.
func (o Overlap) Message() string { return problem.Sprintf("%s", o.Cause()).Fix(OverlapFix) }
