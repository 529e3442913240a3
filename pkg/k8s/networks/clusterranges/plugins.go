// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package clusterranges

// This file reads the objects of CNI plugins, without their Go types.

import (
	"net/netip"
	"slices"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// CiliumConfigMap is the name of the ConfigMap with Cilium's settings.
const CiliumConfigMap = "cilium-config"

// CalicoResource returns a resource in which Calico stores its state, such as "ippools".
func CalicoResource(name string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: "crd.projectcalico.org", Version: "v1", Resource: name}
}

// OfCiliumNode returns the pod ranges that a CiliumNode has from the cluster pool, from several pools, or from AWS.
func OfCiliumNode(node *unstructured.Unstructured) []netip.Prefix {
	// On AWS, the pools list each single address, and so change with every few pods.
	if subnets := subnetsOfENIs(node); len(subnets) > 0 {
		return subnets
	}
	cidrs, _, _ := unstructured.NestedStringSlice(node.Object, "spec", "ipam", "podCIDRs")
	pools, _, _ := unstructured.NestedSlice(node.Object, "spec", "ipam", "pools", "allocated")
	for _, pool := range pools {
		fields, _ := pool.(map[string]any)
		allocated, _, _ := unstructured.NestedStringSlice(fields, "cidrs")
		cidrs = append(cidrs, allocated...)
	}
	return ParsePrefixes(cidrs)
}

func subnetsOfENIs(node *unstructured.Unstructured) []netip.Prefix {
	enis, _, _ := unstructured.NestedMap(node.Object, "status", "eni", "enis")
	var cidrs []string
	for id := range enis {
		cidr, _, _ := unstructured.NestedString(enis, id, "subnet", "cidr")
		cidrs = append(cidrs, cidr)
	}
	subnets := ParsePrefixes(cidrs)
	slices.SortFunc(subnets, netipx.ComparePrefix)
	return slices.Compact(subnets)
}

// CiliumMode has the settings of Cilium that change what its ranges mean.
type CiliumMode struct {
	// IsChained means that another plugin gives pods their addresses. Cilium still assigns ranges to the nodes.
	IsChained bool
	// IsMeshed means that pods may reach those of other clusters, which have no CiliumNodes here.
	IsMeshed bool
}

// OfCiliumConfig reads the ConfigMap [CiliumConfigMap].
func OfCiliumConfig(config *unstructured.Unstructured) CiliumMode {
	data, _, _ := unstructured.NestedStringMap(config.Object, "data")
	chaining, id := data["cni-chaining-mode"], data["cluster-id"]
	return CiliumMode{
		// With portmap, Cilium comes first in the chain, and so assigns the addresses.
		IsChained: chaining != "" && chaining != "none" && chaining != "portmap",
		IsMeshed:  id != "" && id != "0",
	}
}

// OfCalicoPool returns the range of an IPPool, unless pods get no addresses from it. A disabled pool counts, because
// its pods keep their addresses.
func OfCalicoPool(pool *unstructured.Unstructured) []netip.Prefix {
	uses, _, _ := unstructured.NestedStringSlice(pool.Object, "spec", "allowedUses")
	if len(uses) > 0 && !slices.Contains(uses, "Workload") {
		return nil
	}
	cidr, _, _ := unstructured.NestedString(pool.Object, "spec", "cidr")
	return ParsePrefixes([]string{cidr})
}

// CalicoBlock is a part of an IPPool that a node holds.
type CalicoBlock struct {
	Node  string
	Range netip.Prefix
}

// OfBlockAffinity returns the block of a BlockAffinity, unless Calico has deleted it.
func OfBlockAffinity(affinity *unstructured.Unstructured) (blocks []CalicoBlock) {
	field := func(name string) string {
		value, _, _ := unstructured.NestedString(affinity.Object, "spec", name)
		return value
	}
	if field("deleted") == "true" {
		return nil
	}
	for _, block := range ParsePrefixes([]string{field("cidr")}) {
		blocks = append(blocks, CalicoBlock{field("node"), block})
	}
	return blocks
}
