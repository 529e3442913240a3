// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"maps"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// readCIDRPool reads a CIDRPool of NVIDIA's IPAM plugin, which gives each node a prefix.
func (c *converter) readCIDRPool(root *fields, name types.NamespacedName) {
	spec := root.child("spec")
	pool, s := readNVSubnet(spec, "cidr")
	s.perNode = &v2alpha1.SubnetPerNode{
		PrefixLength: spec.number("perNodeNetworkPrefix"), GatewayOffset: spec.optionalNumber("gatewayIndex"),
	}
	length := int(s.perNode.PrefixLength)
	most := s.cidr.Addr().BitLen() - 1
	if length < s.cidr.Bits() || length > most {
		spec.fail("perNodeNetworkPrefix", "must be %d to %d", s.cidr.Bits(), most)
	}
	for _, f := range spec.children("perNodeExclusions") {
		s.perNode.ExcludeOffsets = append(s.perNode.ExcludeOffsets,
			v2alpha1.OffsetRange{From: f.number("startIndex"), To: f.number("endIndex")})
	}
	if spec.has("nodeSelector") {
		root.source.remarkf("spec.nodeSelector: not carried: each node that has one of the network's pools gets a prefix")
	}
	if s.hasGateway() && !slices.ContainsFunc(pool.routes, func(r route) bool { return ipspec.Covers(r.to, s.cidr) }) {
		spec.changed("gatewayIndex", "pods also get a route to %s through their gateway", s.cidr)
	}
	// The agent adds this route itself.
	pool.routes = slices.DeleteFunc(pool.routes, func(r route) bool { return r.to == s.cidr })

	allocated := root.child("status").children("allocations")
	if len(allocated) == 0 {
		root.source.advise("Nodes keep the prefixes of a CIDRPool only if the input has its status. " +
			"Export it with kubectl get cidrpools -A -o yaml.")
	}
	s.readAllocations(append(allocated, spec.children("staticAllocations")...))
	if !root.source.failed() {
		c.nvPools[nvPoolName{nvCIDRPool, name.Name}] = pool
	}
}

// readAllocations reads the nodes' prefixes. A node's last entry wins, and a prefix without a node is kept free.
func (s *subnet) readAllocations(entries []*fields) {
	s.prefixes = map[string]v2alpha1.NodePrefix{}
	owners := map[netip.Prefix]string{}
	for _, f := range entries {
		node := f.text("nodeName")
		prefix := f.parsePrefix("prefix", f.text("prefix")).Masked()
		gateway := f.router("gateway")
		switch {
		case !ipspec.Covers(s.cidr, prefix) || prefix.Bits() != int(s.perNode.PrefixLength):
			f.fail("prefix", "%s is not a /%d in %s", prefix, s.perNode.PrefixLength, s.cidr)
		case owners[prefix] != "" && owners[prefix] != node:
			f.fail("prefix", "node %s has %s already", owners[prefix], prefix)
		case node == "":
			s.excluded.AddPrefix(prefix)
		case len(validation.IsDNS1123Subdomain(node)) > 0:
			f.fail("nodeName", "%.64q is not the name of a node", node)
		default:
			owners[prefix] = node
			s.prefixes[node] = v2alpha1.NodePrefix{CIDR: prefix.String(), Gateway: addressText(gateway)}
		}
	}
}

func (s *subnet) hasGateway() bool {
	return s.gateway.IsValid() || (s.perNode != nil && s.perNode.GatewayOffset != nil)
}

// prefixSets returns the sets that list the nodes' prefixes. They must be applied before the network, or the operator
// would carve other prefixes.
func (n *network) prefixSets() (objects []runtime.Object) {
	byNode := map[string][]v2alpha1.NodePrefix{}
	for _, s := range n.attachments[0].subnets {
		for node, prefix := range s.prefixes {
			byNode[node] = append(byNode[node], prefix)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		set := v2alpha1.NewPrefixSet(n.name, node)
		set.Labels = nil
		set.Spec.Prefixes = byNode[node]
		objects = append(objects, set)
	}
	return objects
}
