// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package assignment decides which cluster config manages which node. It has no dependency on Kubernetes clients.
//
// Configs are ordered by creation time, then by name. In that order, each config gets all nodes that its selector
// matches. If an earlier config already has one of those nodes, the later config is in conflict and gets no nodes. A
// conflicting config holds no nodes, so it never blocks a later config.
package assignment

import (
	"cmp"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"
)

// Config holds the fields of a cluster config that affect the assignment.
type Config struct {
	Name     string
	Created  time.Time
	Selector labels.Selector
}

// before compares configs by creation time, then by name.
func (c Config) before(other Config) int {
	return cmp.Or(c.Created.Compare(other.Created), strings.Compare(c.Name, other.Name))
}

// Verdict is the result of the assignment for one config.
type Verdict struct {
	// Matched is the number of nodes that the selector matches. The config manages all of them, or none in a conflict.
	Matched int
	// Winner is the earliest config that holds one of those nodes, or "" if there is no conflict.
	Winner string
	// Contested is the number of matched nodes that the winner manages. Sample lists the first few by name.
	Contested int
	Sample    []string
}

// sampleSize is the number of nodes in a sample.
const sampleSize = 3

// Assignment assigns nodes to configs. Changes take effect when Resolve is called. It is not safe for concurrent use.
type Assignment struct {
	nodes   map[string]labels.Set
	configs map[string]matchedConfig
	// isStale is true if a config or its nodes have changed since Resolve computed owners and verdicts.
	isStale  bool
	owners   map[string]string
	verdicts map[string]Verdict
}

// matchedConfig is a config with the nodes that its selector matches.
type matchedConfig struct {
	Config
	nodes sets.Set[string]
}

// New returns an assignment without nodes and configs.
func New() *Assignment {
	return &Assignment{nodes: map[string]labels.Set{}, configs: map[string]matchedConfig{}}
}

// SetNode adds a node or updates its labels. The caller must not modify the map afterwards.
func (a *Assignment) SetNode(name string, set map[string]string) {
	a.nodes[name] = set
	for _, c := range a.configs {
		a.match(c, name, c.Selector.Matches(labels.Set(set)))
	}
}

// DeleteNode removes a node.
func (a *Assignment) DeleteNode(name string) {
	delete(a.nodes, name)
	for _, c := range a.configs {
		a.match(c, name, false)
	}
}

func (a *Assignment) match(c matchedConfig, node string, matches bool) {
	a.isStale = a.isStale || c.nodes.Has(node) != matches
	if matches {
		c.nodes.Insert(node)
	} else {
		c.nodes.Delete(node)
	}
}

// SetConfig adds a config or changes it.
func (a *Assignment) SetConfig(config Config) {
	c := matchedConfig{config, sets.New[string]()}
	a.configs[c.Name] = c
	a.isStale = true
	for name, set := range a.nodes {
		a.match(c, name, c.Selector.Matches(set))
	}
}

// DeleteConfig removes a config.
func (a *Assignment) DeleteConfig(name string) {
	delete(a.configs, name)
	a.isStale = true
}

// Changes lists the nodes whose owner has changed, and the configs whose [Verdict] has.
type Changes struct{ Nodes, Configs []string }

// Resolve applies all changes since the last call and returns their effects.
func (a *Assignment) Resolve() Changes {
	if !a.isStale {
		return Changes{}
	}
	order := slices.SortedFunc(maps.Values(a.configs), func(x, y matchedConfig) int { return x.before(y.Config) })
	owners := make(map[string]string, len(a.nodes))
	verdicts := map[string]Verdict{}
	for _, c := range order {
		contested := map[string][]string{}
		for node := range c.nodes {
			if owner := owners[node]; owner != "" {
				contested[owner] = append(contested[owner], node)
			}
		}
		v := Verdict{Matched: len(c.nodes)}
		if i := slices.IndexFunc(order, func(earlier matchedConfig) bool { return contested[earlier.Name] != nil }); i >= 0 {
			nodes := contested[order[i].Name]
			slices.Sort(nodes)
			v.Winner = order[i].Name
			v.Contested = len(nodes)
			v.Sample = slices.Clone(nodes[:min(len(nodes), sampleSize)])
		} else {
			for node := range c.nodes {
				owners[node] = c.Name
			}
		}
		verdicts[c.Name] = v
	}
	changes := Changes{
		Nodes:   changedKeys(a.owners, owners, func(x, y string) bool { return x == y }),
		Configs: changedKeys(a.verdicts, verdicts, func(x, y Verdict) bool { return reflect.DeepEqual(x, y) }),
	}
	a.owners = owners
	a.verdicts = verdicts
	a.isStale = false
	return changes
}

func changedKeys[V any](before, after map[string]V, equal func(V, V) bool) (keys []string) {
	for key, value := range after {
		if former, existed := before[key]; !existed || !equal(former, value) {
			keys = append(keys, key)
		}
	}
	for key := range before {
		if _, exists := after[key]; !exists {
			keys = append(keys, key)
		}
	}
	return keys
}

// Labels returns the labels of a node, and whether the node exists.
func (a *Assignment) Labels(name string) (labels.Set, bool) {
	set, exists := a.nodes[name]
	return set, exists
}

// Len returns the number of nodes.
func (a *Assignment) Len() int { return len(a.nodes) }

// All returns the names of all nodes.
func (a *Assignment) All() iter.Seq[string] { return maps.Keys(a.nodes) }

// Owner returns the config that manages a node, or "".
func (a *Assignment) Owner(name string) string { return a.owners[name] }

// Nodes calls yield for each node that a config manages.
func (a *Assignment) Nodes(config string, yield func(name string)) {
	for node := range a.configs[config].nodes {
		if a.owners[node] == config {
			yield(node)
		}
	}
}

// Verdict returns the result for a config, or the zero value if the config does not exist.
func (a *Assignment) Verdict(name string) Verdict { return a.verdicts[name] }
