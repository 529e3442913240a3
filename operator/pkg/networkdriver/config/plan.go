// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"encoding/json"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/k8s/configs/nodegroup"
)

// operation is what to do with a node config.
type operation string

const (
	opNone   operation = ""
	opCreate operation = "create"
	opUpdate operation = "update"
	opDelete operation = "delete"
)

// change is one write.
type change struct {
	operation
	node             string
	clusterConfig    string
	clusterConfigUID types.UID
	// frozenBy is set if no cluster config manages the node but its node config must be kept. It names the cluster
	// config from which the node config was created.
	frozenBy string
	// writesSpec is false for a change of only the wishes. Without a cluster config, the spec becomes empty.
	writesSpec bool
	nodeSpec
	wishes []v2alpha1.Wish
	// actual is the object to update or delete.
	actual *nodeConfig
}

// plan returns the write that a node's config needs now.
func (l *tracker) plan(node string) change {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.diff(node)
}

func (l *tracker) diff(node string) change {
	c := change{node: node, clusterConfig: l.assignment.Owner(node), actual: l.actual[node]}
	set, exists := l.assignment.Labels(node)
	switch {
	case exists:
		c.wishes = l.wishes.forNode(set, c.actual)
	case c.actual != nil && l.mayReturn(node, c.actual):
		c.wishes = c.actual.Wishes
	}
	if g := l.configs[c.clusterConfig]; g != nil {
		c.nodeSpec = g.specFor(set)
		c.clusterConfigUID = g.object.UID
	}
	isManaged := c.clusterConfig != ""
	if c.actual == nil {
		if isManaged || len(c.wishes) > 0 {
			c.operation = opCreate
			c.writesSpec = true
		}
		return c
	}
	if c.actual.DeletionTimestamp != nil {
		return c // The node config is recreated once the deletion has finished.
	}
	if isManaged {
		c.writesSpec = !c.actual.Is(c.clusterConfig, c.digest)
	} else if c.actual.Generated() {
		c.frozenBy = l.frozenBy(node, c.actual)
		c.writesSpec = c.frozenBy == ""
	}
	switch {
	case !isManaged && len(c.wishes) == 0 && (c.writesSpec || c.actual.IsOnlyForNetworks()):
		c.operation = opDelete
	case c.writesSpec || !equality.Semantic.DeepEqual(c.wishes, c.actual.Wishes):
		c.operation = opUpdate
	}
	return c
}

// nodeSpec is the desired spec of a node config.
type nodeSpec struct {
	spec   json.RawMessage
	digest digest
}

// specFor returns the spec for a node with these labels. Of two groups that set one value, the later one wins. If the
// result is invalid, the API server refuses it, and the cluster config's status names the node.
func (g *trackedConfig) specFor(node labels.Set) nodeSpec {
	var key []byte
	var patches [][]byte
	for i, group := range g.groups {
		if group.Selector.Matches(node) {
			key = append(key, byte(i))
			patches = append(patches, group.Patch)
		}
	}
	if len(patches) == 0 {
		return nodeSpec{g.object.Spec.Spec, g.digest}
	}
	s, known := g.specs[string(key)]
	if !known {
		// Neither call can fail, because Parse has decoded the spec and each patch.
		s.spec, _, _ = nodegroup.Apply(g.object.Spec.Spec, patches...)
		s.digest, _ = nodeconfigs.DigestOf(s.spec)
		g.specs[string(key)] = s
	}
	return s
}

// frozenBy decides whether to keep the node config of a node that no cluster config manages. It returns the cluster
// config from which the node config was created, or "" if the node config must be deleted. A cluster config that
// becomes conflicting or invalid keeps its node configs on the nodes that it still selects. Node configs are also kept
// if their cluster config or CiliumNode disappeared only because the corresponding CRD was deleted.
func (l *tracker) frozenBy(node string, actual *nodeConfig) string {
	origin := actual.ClusterConfig()
	g := l.configs[origin]
	if g == nil {
		if deleted, ok := l.configDeleted[node]; (!ok || deleted != origin) &&
			!actual.CreationTimestamp.After(l.definitions.clusterConfigs.created) {
			return origin
		}
		return ""
	}
	set, exists := l.assignment.Labels(node)
	if exists {
		if g.selector == nil || g.selector.Matches(set) {
			return origin
		}
		return ""
	}
	if l.mayReturn(node, actual) {
		return origin
	}
	return ""
}

// mayReturn reports whether a node may lack its CiliumNode only because that CRD was recreated.
func (l *tracker) mayReturn(node string, actual *nodeConfig) bool {
	_, deleted := l.nodeDeleted[node]
	return !deleted && !actual.CreationTimestamp.After(l.definitions.nodes.created)
}
