// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package clusterranges

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
)

// Sources collects what the cluster's objects say of its ranges. The zero value is ready to use.
type Sources struct {
	// ofKubernetes and ofCilium have the pod ranges that each has assigned, by node.
	ofKubernetes, ofCilium byNode
	services               []netip.Prefix
	nodes                  []netip.Addr
}

type byNode map[string][]netip.Prefix

// AddNode reads the Node's name, podCIDRs and addresses.
func (s *Sources) AddNode(node *corev1.Node) {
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
func (s *Sources) AddAPIServer(addr netip.Addr) { s.nodes = append(s.nodes, addr) }

// AddCiliumNode takes the result of [OfCiliumNode].
func (s *Sources) AddCiliumNode(name string, ranges []netip.Prefix) {
	if s.ofCilium == nil {
		s.ofCilium = byNode{}
	}
	s.ofCilium[name] = ranges
}

// AddServiceCIDR takes the ranges of a ServiceCIDR.
func (s *Sources) AddServiceCIDR(ranges []netip.Prefix) { s.services = append(s.services, ranges...) }

// OfCiliumNode returns the pod ranges that a CiliumNode has from the cluster pool or from several pools.
func OfCiliumNode(node *unstructured.Unstructured) []netip.Prefix {
	cidrs, _, _ := unstructured.NestedStringSlice(node.Object, "spec", "ipam", "podCIDRs")
	pools, _, _ := unstructured.NestedSlice(node.Object, "spec", "ipam", "pools", "allocated")
	for _, pool := range pools {
		fields, _ := pool.(map[string]any)
		allocated, _, _ := unstructured.NestedStringSlice(fields, "cidrs")
		cidrs = append(cidrs, allocated...)
	}
	return ParsePrefixes(cidrs)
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

// Assigner is who has assigned the ranges from which pods get their addresses.
type Assigner int

// The assigners.
const (
	Unknown Assigner = iota
	Kubernetes
	Cilium
)

// Assigners returns those that have given some node a range. Many CNI plugins ignore these ranges.
func (s *Sources) Assigners() (all []Assigner) {
	for _, assigner := range []Assigner{Cilium, Kubernetes} {
		if len(s.podRanges(assigner)) > 0 {
			all = append(all, assigner)
		}
	}
	return all
}

// sampleSize bounds the pods that [Sources.FindAssigner] reads.
const sampleSize = 50

// FindAssigner compares a sample of pods with the ranges of their nodes. isProven is false if no pod runs yet or
// the request fails, and the result is then a guess.
func (s *Sources) FindAssigner(ctx context.Context, api corev1client.PodsGetter) (_ Assigner, isProven bool, _ error) {
	candidates := s.Assigners()
	if len(candidates) == 0 {
		return Unknown, true, nil
	}
	sample, err := api.Pods(metav1.NamespaceAll).List(ctx,
		metav1.ListOptions{FieldSelector: "spec.hostNetwork=false,status.phase=Running", Limit: sampleSize})
	if err != nil {
		err = fmt.Errorf("list pods to compare them with the ranges of their nodes: %w", err)
		if candidates[0] == Cilium { // It rarely assigns ranges that it does not use.
			return Cilium, false, err
		}
		return Unknown, false, err
	}
	pods := slices.DeleteFunc(sample.Items, func(pod corev1.Pod) bool {
		_, hasNode := s.ofKubernetes[pod.Spec.NodeName]
		return !hasNode || pod.Spec.HostNetwork || len(pod.Status.PodIPs) == 0
	})
	switch {
	case len(pods) == 0:
		return candidates[0], false, nil
	// Some pods can be from before Cilium was installed. None has its addresses if it is chained to another plugin.
	case s.ofCilium.countInside(pods) > 0:
		return Cilium, true, nil
	case s.ofKubernetes.countInside(pods) == len(pods):
		return Kubernetes, true, nil
	}
	return Unknown, true, nil
}

// countInside counts the pods that have all their addresses in the ranges of their own node.
func (ranges byNode) countInside(pods []corev1.Pod) (count int) {
	for i := range pods {
		isOutside := func(ip corev1.PodIP) bool {
			addr, _ := netip.ParseAddr(ip.IP)
			return !slices.ContainsFunc(ranges[pods[i].Spec.NodeName], func(r netip.Prefix) bool { return r.Contains(addr) })
		}
		if !slices.ContainsFunc(pods[i].Status.PodIPs, isOutside) {
			count++
		}
	}
	return count
}

func (s *Sources) podRanges(assigner Assigner) (all []netip.Prefix) {
	for _, ranges := range map[Assigner]byNode{Kubernetes: s.ofKubernetes, Cilium: s.ofCilium}[assigner] {
		all = append(all, ranges...)
	}
	return all
}

// Exact returns the ranges, with the pod ranges of one assigner.
func (s *Sources) Exact(assigner Assigner) Exact {
	return Exact{
		Pods:     slices.Compact(slices.SortedFunc(slices.Values(s.podRanges(assigner)), netipx.ComparePrefix)),
		Services: slices.Compact(slices.SortedFunc(slices.Values(s.services), netipx.ComparePrefix)),
		Nodes:    slices.Compact(slices.SortedFunc(slices.Values(s.nodes), netip.Addr.Compare)),
	}
}
