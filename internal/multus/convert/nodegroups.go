// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"fmt"
	"maps"
	"slices"
)

// maxNodeGroups bounds the output, which doubles with each independent label in the node selectors.
const maxNodeGroups = 1024

// nodeGroup is a set of nodes that have the same pools.
type nodeGroup struct {
	// equal holds the labels that the nodes have. unequal holds, for other labels, the values that the nodes do not
	// have.
	equal   map[string]string
	unequal map[string][]string
	pools   []*pool
}

// groupNodes divides all possible nodes into disjoint groups, and omits those without pools. Any number of policies can
// select a node, but only one ClusterConfig may.
func groupNodes(pools []*pool) ([]nodeGroup, error) {
	var done []nodeGroup
	pending := []nodeGroup{{equal: map[string]string{}, unequal: map[string][]string{}, pools: pools}}
	for len(pending) > 0 {
		if len(done)+len(pending) > maxNodeGroups {
			return nil, fmt.Errorf("the policies' node selectors can combine in more than %d ways; "+
				"select nodes by the values of fewer labels", maxNodeGroups)
		}
		group := pending[0]
		pending = pending[1:]
		if key, found := group.undecidedLabel(); found {
			pending = append(pending, group.split(key)...)
		} else if len(group.pools) > 0 {
			done = append(done, group)
		}
	}
	return done, nil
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
			best, found = key, true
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
	return append(groups, rest)
}
