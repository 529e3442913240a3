// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// state is what a plan needs to know about the cluster.
type state struct {
	// nodes has the labels of the CiliumNodes, by which the operator selects nodes.
	nodes map[string]labels.Set
	// configs are the ClusterConfigs, and the NodeConfigs that the operator does not write.
	configs []*config
	// reported has all NodeConfigs, for their status.
	reported map[string]*nodeConfig
	networks []v2alpha1.CiliumNetworkDriverNetwork
}

// target is a config that manages some of the selected nodes.
type target struct {
	*config
	nodes    []string
	reported map[string]*nodeConfig
	addition addition
}

// reportsPort reports whether one of the target's agents has devices of the NIC in the pool.
func (t *target) reportsPort(pool, nic string) bool {
	return slices.ContainsFunc(t.nodes, func(node string) bool {
		return t.reported[node] != nil && slices.Contains(poolStatus(t.reported[node], pool).PFs, nic)
	})
}

// pfSelectorOf returns the entry of pfSelectors that one of the target's agents applies to the PF, or nil.
func (t *target) pfSelectorOf(nic string) *v2alpha1.SRIOVPFSelector {
	for i, selector := range pfSelectors(&t.spec) {
		for _, node := range t.nodes {
			if pf := pfStatus(t.reported[node], nic); pf.Entry == fmt.Sprintf("sriov.pfSelectors[%d]", i) {
				return &selector
			}
		}
	}
	return nil
}

// targets returns the configs that manage the selected nodes, and new configs for the nodes that have none.
func (r *request) targets(s *state) ([]*target, error) {
	selected := s.matching(r.selector)
	switch {
	case len(s.nodes) == 0:
		return nil, errors.New("the cluster has no CiliumNode yet; wait until the driver's agents are ready")
	case len(selected) == 0:
		return nil, fmt.Errorf("--selector: no node has the labels %s", r.selector)
	}
	managing, fitsClusterConfig, err := r.managingConfigs(s)
	if err != nil {
		return nil, err
	}
	var targets []*target
	var unmanaged []string
	for _, node := range selected {
		switch t := managing[node]; {
		case t == nil:
			unmanaged = append(unmanaged, node)
		case t.nodes[0] == node:
			targets = append(targets, t)
		}
	}
	if len(targets) > 0 {
		r.Driver = cmp.Or(r.Driver, targets[0].spec.DriverName)
	}
	r.Driver = cmp.Or(r.Driver, v2alpha1.DefaultDriverName)
	if fitsClusterConfig && len(targets) == 0 {
		c, err := r.newClusterConfig()
		return []*target{{config: c, nodes: unmanaged}}, err
	}
	for _, node := range unmanaged {
		targets = append(targets, &target{config: newConfig(v2alpha1.NodeConfigKind, node, r.Driver), nodes: []string{node}})
	}
	return targets, nil
}

// managingConfigs returns the target of each selected node that has a config. It also reports whether a ClusterConfig
// with the request's selector could never conflict with another, and would not replace a NodeConfig.
func (r *request) managingConfigs(s *state) (managing map[string]*target, fitsClusterConfig bool, err error) {
	managing, fitsClusterConfig = map[string]*target{}, true
	isOutside := func(node string) bool { return !r.selector.Matches(s.nodes[node]) }
	selectedBy := map[string][]*config{}
	var clusterConfigs []*target
	for _, c := range s.configs {
		name := c.object.GetName()
		if !c.isClusterConfig() {
			// The labels of a node that has no CiliumNode yet can be anything.
			if _, isKnown := s.nodes[name]; !isKnown || !isOutside(name) {
				managing[name], fitsClusterConfig = &target{config: c, nodes: []string{name}}, false
			}
			continue
		}
		selector, err := c.selector()
		if err != nil {
			return nil, false, err
		}
		fitsClusterConfig = fitsClusterConfig && areDisjoint(selector, r.selector)
		t := &target{config: c, nodes: s.matching(selector)}
		for _, node := range t.nodes {
			selectedBy[node] = append(selectedBy[node], c)
		}
		clusterConfigs = append(clusterConfigs, t)
	}
	for _, t := range clusterConfigs {
		inside := slices.DeleteFunc(slices.Clone(t.nodes), isOutside)
		if len(inside) == 0 {
			continue
		}
		for _, node := range t.nodes {
			switch both := selectedBy[node]; {
			case isOutside(node):
				return nil, false, fmt.Errorf("--selector: %s manages %s, which is selected, and %s, which is not; "+
					"select all of its nodes, or divide it into two ClusterConfigs", t, inside[0], node)
			case len(both) > 1:
				return nil, false, fmt.Errorf("%s and %s both select %s; resolve that conflict first", both[0], both[1], node)
			}
			managing[node] = t
		}
	}
	return managing, fitsClusterConfig, nil
}

// matching returns the names of the nodes that the selector matches, in order.
func (s *state) matching(selector labels.Selector) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.nodes)), func(node string) bool {
		return !selector.Matches(s.nodes[node])
	})
}

// areDisjoint reports whether no node can match both selectors, whatever labels it gets.
func areDisjoint(a, b labels.Selector) bool {
	first, _ := a.Requirements()
	second, _ := b.Requirements()
	byKey := map[string][]labels.Requirement{}
	for _, r := range slices.Concat(first, second) {
		byKey[r.Key()] = append(byKey[r.Key()], r)
	}
	for key, requirements := range byKey {
		// A label is missing, has a value that no requirement can name, or has one of the named values.
		cases := []labels.Set{{}, {key: "?"}}
		for _, r := range requirements {
			for _, value := range r.ValuesUnsorted() {
				cases = append(cases, labels.Set{key: value})
			}
		}
		both := labels.NewSelector().Add(requirements...)
		if !slices.ContainsFunc(cases, func(node labels.Set) bool { return both.Matches(node) }) {
			return true
		}
	}
	return false
}

// newClusterConfig returns an empty ClusterConfig for the selected nodes. Its name depends only on the selector, because
// later networks share it.
func (r *request) newClusterConfig() (*config, error) {
	selector, err := r.nodeSelector()
	if err != nil || selector == nil {
		return newConfig(v2alpha1.ClusterConfigKind, "all-nodes", r.Driver), err
	}
	c := newConfig(v2alpha1.ClusterConfigKind, "nodes-"+shortHash(r.selector.String()), r.Driver)
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(selector)
	if err != nil {
		return nil, err
	}
	return c, unstructured.SetNestedMap(c.object.Object, content, "spec", "nodeSelector")
}

// abbreviate lists the first few names.
func abbreviate(names []string) string {
	const shown = 5
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}
