// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"maps"
	"math"
	"slices"

	"k8s.io/apimachinery/pkg/labels"
)

// This file turns policies whose node selectors may overlap into groups of nodes that do not, because only one
// ClusterConfig may select a node.
//
// For example, the pool A is for the nodes with nic=intel, and the pool B for those with rack=1. All nodes start in one
// group. Splitting it by the label nic, and each part by the label rack, gives:
//
//	nic=intel,  rack=1    A and B
//	nic=intel,  rack!=1   A
//	nic!=intel, rack=1    B
//	nic!=intel, rack!=1   no pool, so the group is dropped
//
// If the input includes the Nodes, a group is also dropped if none of them is in it. If a pool selects none of those
// Nodes, its selector counts as the labels of one more node.

// Limits of a label selector in the API.
const maxExpressions, maxLabelValues = 16, 1024

// nodeGroup is a set of nodes that have the same pools.
type nodeGroup struct {
	// equal holds the labels that the nodes have. unequal holds, for other labels, the values that the nodes do not
	// have.
	equal   map[string]string
	unequal map[string][]string
	pools   []*pool
	// nodes are the labels of the known nodes in the group.
	nodes []labels.Set
}

// nodeGroups divides the nodes into disjoint groups with pools. Any number of policies can select a node, but only one
// ClusterConfig may. The possible groups double with each independent label, so it prefers those that nodes have.
func (c *converter) nodeGroups() []nodeGroup {
	if len(c.nodes) == 0 {
		if groups, isComplete := divide(c.pools, nil, 32+4*len(c.pools)); isComplete {
			if len(groups) > 1 {
				c.general["Each combination of node selectors has a ClusterConfig. "+
					"To get only those that your nodes have, include the Nodes."] = true
			}
			return groups
		}
		c.lacksCombinations = true
		c.general["The node selectors have too many combinations, so a node with the labels of several policies may "+
			"get no pools. To get the combinations that your nodes have, include the Nodes."] = true
	}
	// A policy that selects no known node stands for nodes that will join.
	nodes := slices.Clone(c.nodes)
	for _, p := range c.pools {
		if !slices.ContainsFunc(c.nodes, func(node labels.Set) bool { return hasLabels(node, p.nodes) }) {
			nodes = append(nodes, p.nodes)
		}
	}
	groups, _ := divide(c.pools, nodes, math.MaxInt)
	for i := range groups {
		if len(groups[i].unequal) > 0 && len(c.nodes) > 0 {
			c.general["The ClusterConfigs cover the combinations of labels that the input's Nodes have. "+
				"Convert again before a node gets another combination."] = true
		}
		groups[i].shortenSelector(nodes)
	}
	return groups
}

func hasLabels(node, wanted labels.Set) bool {
	return labels.ValidatedSetSelector(wanted).Matches(node)
}

// divide returns the groups that have one of the nodes, or all groups if there are no nodes. It gives up if there are
// more than limit.
func divide(pools []*pool, nodes []labels.Set, limit int) (done []nodeGroup, isComplete bool) {
	pending := []nodeGroup{{equal: map[string]string{}, unequal: map[string][]string{}, pools: pools, nodes: nodes}}
	for len(pending) > 0 && len(done)+len(pending) <= limit {
		group := pending[0]
		pending = pending[1:]
		if len(group.pools) == 0 || (len(nodes) > 0 && len(group.nodes) == 0) {
			continue
		}
		if key, found := group.undecidedLabel(); found {
			pending = append(pending, group.split(key)...)
		} else {
			done = append(done, group)
		}
	}
	return done, len(pending) == 0
}

// shortenSelector drops the conditions that exclude none of the nodes, if a selector cannot hold them all.
func (g *nodeGroup) shortenSelector(nodes []labels.Set) {
	if len(g.unequal) <= maxExpressions {
		return
	}
	needed := map[string][]string{}
	for _, node := range nodes {
		for key, value := range node {
			if slices.Contains(g.unequal[key], value) && hasLabels(node, g.equal) {
				needed[key] = g.unequal[key]
			}
		}
	}
	g.unequal = needed
}

// undecidedLabel considers the labels that the group's nodes may or may not have, and returns the one that the largest
// number of pools need.
func (g nodeGroup) undecidedLabel() (best string, found bool) {
	count := map[string]int{}
	for _, p := range g.pools {
		for key := range p.nodes {
			if _, isDecided := g.equal[key]; !isDecided {
				count[key]++
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(count)) {
		if !found || count[key] > count[best] {
			best = key
			found = true
		}
	}
	return best, found
}

// split returns a group for each value of the label that a pool needs, and one for all other nodes.
func (g nodeGroup) split(key string) []nodeGroup {
	needed := map[string]bool{}
	rest := nodeGroup{equal: g.equal, unequal: maps.Clone(g.unequal)}
	for _, p := range g.pools {
		if value, needsLabel := p.nodes[key]; needsLabel {
			needed[value] = true
		} else {
			rest.pools = append(rest.pools, p)
		}
	}
	rest.unequal[key] = slices.Sorted(maps.Keys(needed))
	var groups []nodeGroup
	for _, value := range rest.unequal[key] {
		group := nodeGroup{equal: maps.Clone(g.equal), unequal: g.unequal}
		group.equal[key] = value
		for _, p := range g.pools {
			if own, needsLabel := p.nodes[key]; !needsLabel || own == value {
				group.pools = append(group.pools, p)
			}
		}
		groups = append(groups, group)
	}
	groups = append(groups, rest)
	for _, node := range g.nodes {
		i, isNeeded := slices.BinarySearch(rest.unequal[key], node[key])
		if !isNeeded || !node.Has(key) {
			i = len(groups) - 1
		}
		groups[i].nodes = append(groups[i].nodes, node)
	}
	return groups
}
