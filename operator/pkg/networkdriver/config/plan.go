// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package config

import (
	"encoding/json"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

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
	nodeSpec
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
	if c.clusterConfig == "" {
		if c.actual != nil && c.actual.Generated() && c.actual.DeletionTimestamp == nil {
			if c.frozenBy = l.frozenBy(node, c.actual); c.frozenBy == "" {
				c.operation = opDelete
			}
		}
		return c
	}
	g := l.configs[c.clusterConfig]
	set, _ := l.assignment.Labels(node)
	c.nodeSpec, c.clusterConfigUID = g.specFor(set), g.object.UID
	switch {
	case c.actual == nil:
		c.operation = opCreate
	case c.actual.DeletionTimestamp != nil:
		// The node config is recreated once the deletion has finished.
	case !c.actual.Is(c.clusterConfig, c.digest):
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
			key, patches = append(key, byte(i)), append(patches, group.Patch)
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
	// Keep the node config if the CiliumNode CRD was recreated and this node's object has not returned yet.
	if _, deleted := l.nodeDeleted[node]; !deleted && !actual.CreationTimestamp.After(l.definitions.nodes.created) {
		return origin
	}
	return ""
}
