// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package clusterranges

import (
	"net/netip"
	"slices"

	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
)

// Sources collects what the cluster's objects say of its ranges. The zero value is ready to use.
type Sources struct {
	// These have the pod ranges that each assigner has given to the nodes.
	ofKubernetes, ofCilium, ofCalico byNode

	virtual           []string
	calicoPools       []netip.Prefix
	cilium            CiliumMode
	services          []netip.Prefix
	nodes, apiServers []netip.Addr
}

type byNode map[string][]netip.Prefix

// AddNode reads the Node's name, labels, podCIDRs and addresses.
func (s *Sources) AddNode(node *corev1.Node) {
	if node.Labels["type"] == "virtual-kubelet" { // Its pods do not use the podCIDR that Kubernetes may give it.
		s.virtual = append(s.virtual, node.Name)
	}
	if s.ofKubernetes == nil {
		s.ofKubernetes = byNode{}
	}
	s.ofKubernetes[node.Name] = ParsePrefixes(node.Spec.PodCIDRs)
	for _, a := range node.Status.Addresses {
		if addr, err := netip.ParseAddr(a.Address); err == nil { // The others are host names.
			s.nodes = append(s.nodes, addr.Unmap())
		}
	}
}

// AddAPIServer lets an API server count as a node. Cilium's socket load balancer replaces a cluster IP before routing,
// so it is the server's own address that must stay on eth0.
func (s *Sources) AddAPIServer(addr netip.Addr) { s.apiServers = append(s.apiServers, addr) }

// AddCiliumNode takes the result of [OfCiliumNode].
func (s *Sources) AddCiliumNode(name string, ranges []netip.Prefix) {
	if s.ofCilium == nil {
		s.ofCilium = byNode{}
	}
	s.ofCilium[name] = ranges
}

// AddServiceCIDR takes the ranges of a ServiceCIDR.
func (s *Sources) AddServiceCIDR(ranges []netip.Prefix) { s.services = append(s.services, ranges...) }

// SetCiliumMode takes the result of [OfCiliumConfig].
func (s *Sources) SetCiliumMode(mode CiliumMode) { s.cilium = mode }

// AddCalicoPool takes the result of [OfCalicoPool].
func (s *Sources) AddCalicoPool(ranges []netip.Prefix) {
	s.calicoPools = append(s.calicoPools, ranges...)
}

// AddCalicoBlocks takes the result of [OfBlockAffinity].
func (s *Sources) AddCalicoBlocks(blocks []CalicoBlock) {
	if s.ofCalico == nil {
		s.ofCalico = byNode{}
	}
	for _, block := range blocks {
		s.ofCalico[block.Node] = append(s.ofCalico[block.Node], block.Range)
	}
}

// ParsePrefixes skips what is no prefix, and default routes.
func ParsePrefixes(texts []string) (prefixes []netip.Prefix) {
	for _, text := range texts {
		if prefix, err := netip.ParsePrefix(text); err == nil && prefix.Bits() > 0 {
			prefixes = append(prefixes, prefix.Masked())
		}
	}
	return prefixes
}

func (s *Sources) byNodeOf(assigner Assigner) byNode {
	switch {
	case assigner == Kubernetes:
		return s.ofKubernetes
	case assigner == Calico:
		return s.ofCalico
	case s.cilium.IsChained:
		return nil
	}
	return s.ofCilium
}

func (s *Sources) podRanges(assigner Assigner) (all []netip.Prefix) {
	for _, ranges := range s.byNodeOf(assigner) {
		all = append(all, ranges...)
	}
	return all
}

// Exact returns the ranges, with the pod ranges that the proof names.
func (s *Sources) Exact(proof Proof) Exact {
	e := Exact{
		Services: sortedSet(s.services, netipx.ComparePrefix),
		Nodes:    sortedSet(slices.Concat(s.nodes, s.apiServers), netip.Addr.Compare),

		apiServers: s.apiServers,
	}
	for _, assigner := range proof.Assigners {
		e.Pods = append(e.Pods, s.podRanges(assigner)...)
		if assigner == Calico {
			e.pools = s.calicoPools
		}
	}
	e.Pods = sortedSet(e.Pods, netipx.ComparePrefix)
	switch {
	case !proof.HasAllPods:
		e.gap = GapPods
	case s.cilium.IsMeshed:
		e.gap = GapClusterMesh
	}
	return e
}

func sortedSet[T comparable](items []T, compare func(a, b T) int) []T {
	sorted := slices.SortedFunc(slices.Values(items), compare)
	return slices.Compact(sorted)
}
