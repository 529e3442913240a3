// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package config

import (
	"encoding/json"

	"k8s.io/apimachinery/pkg/types"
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
	spec     json.RawMessage
	digest   digest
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
	c.spec, c.digest, c.clusterConfigUID = g.object.Spec.Spec, g.digest, g.object.UID
	switch {
	case c.actual == nil:
		c.operation = opCreate
	case c.actual.DeletionTimestamp != nil:
		// The node config is recreated once the deletion has finished.
	case !c.actual.Is(c.clusterConfig, g.digest):
		c.operation = opUpdate
	}
	return c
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
