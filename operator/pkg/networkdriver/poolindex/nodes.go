// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package poolindex

import (
	"crypto/sha256"
	"encoding/json"
	"slices"

	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
)

// group is the nodes that have the same verdicts. A cluster has few groups, so judging each network on each of them
// does not cost networks times nodes.
type group struct {
	serving.NodeVerdicts
	key [sha256.Size]byte
	// names is sorted, and never empty.
	names []string
}

// nodeGroups has each node in one group.
type nodeGroups struct {
	byName map[string]*group
	groups map[[sha256.Size]byte]*group
}

func newNodeGroups() nodeGroups {
	return nodeGroups{map[string]*group{}, map[[sha256.Size]byte]*group{}}
}

// add adds a node that has no group.
func (s nodeGroups) add(name string, node serving.NodeVerdicts) {
	encoded, _ := json.Marshal(node) // Marshaling cannot fail for these field types.
	key := sha256.Sum256(encoded)
	if s.groups[key] == nil {
		s.groups[key] = &group{NodeVerdicts: node, key: key}
	}
	g := s.groups[key]
	i, _ := slices.BinarySearch(g.names, name)
	s.byName[name] = g
	g.names = slices.Insert(g.names, i, name)
}

// remove returns the verdicts that the node had, or the zero value.
func (s nodeGroups) remove(name string) serving.NodeVerdicts {
	g := s.byName[name]
	if g == nil {
		return serving.NodeVerdicts{}
	}
	delete(s.byName, name)
	i, _ := slices.BinarySearch(g.names, name)
	g.names = slices.Delete(g.names, i, i+1)
	if len(g.names) == 0 {
		delete(s.groups, g.key)
	}
	return g.NodeVerdicts
}
