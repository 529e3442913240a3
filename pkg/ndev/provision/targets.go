// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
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
	// addresses maps each address of a Node to its name.
	addresses map[netip.Addr]string
	// openClass is a class for which [needsNoNetwork] is true, or "".
	openClass string
}

// target is a config that manages some of the selected nodes.
type target struct {
	*config
	nodes    []string
	reported map[string]*nodeConfig
	addition addition
	// seen is the spec as it applies to all of the selected nodes.
	seen *configSpec
}

// reportsPort reports whether one of the target's agents has devices of the NIC in the pool.
func (t *target) reportsPort(pool, nic string) bool {
	return slices.ContainsFunc(t.nodes, func(node string) bool {
		return t.reported[node] != nil && slices.Contains(serving.PoolStatus(t.reported[node], pool).PFs, nic)
	})
}

// pfSelectorOf returns the entry of pfSelectors that one of the target's agents applies to the PF, or nil.
func (t *target) pfSelectorOf(nic string) *v2alpha1.SRIOVPFSelector {
	for i, selector := range pfSelectors(t.seen) {
		for _, node := range t.nodes {
			if pf := pfStatus(t.reported[node], nic); pf.Entry == fmt.Sprintf("sriov.pfSelectors[%d]", i) {
				return &selector
			}
		}
	}
	return nil
}

// maxNewConfigs limits the ClusterConfigs that cover the nodes which the existing ones leave out.
const maxNewConfigs = 8

// targets returns the configs that manage the selected nodes, and new configs for the nodes that have none.
func (r *request) targets(s *state) ([]*target, error) {
	selected := s.matching(r.selector)
	switch {
	case len(s.nodes) == 0:
		return nil, errors.New("the cluster has no CiliumNode yet; wait until the driver's agents are ready")
	case len(selected) == 0:
		return nil, fmt.Errorf("--selector: no node has the labels %s", r.selector)
	}
	targets, uncovered, err := r.clusterConfigs(s)
	if err != nil {
		return nil, err
	}
	unmanaged := sets.New(selected...)
	for _, t := range targets {
		unmanaged.Delete(t.nodes...)
	}
	for _, c := range s.configs {
		// The labels of a node that has no CiliumNode yet can be anything.
		name := c.object.GetName()
		if _, isKnown := s.nodes[name]; c.isClusterConfig() || isKnown && !unmanaged.Has(name) {
			continue
		}
		uncovered = nil // A new ClusterConfig would replace this NodeConfig.
		if unmanaged.Has(name) {
			targets = append(targets, &target{config: c, nodes: []string{name}})
			unmanaged.Delete(name)
		}
	}
	if len(targets) > 0 {
		r.Driver = cmp.Or(r.Driver, targets[0].spec.DriverName)
	}
	r.Driver = cmp.Or(r.Driver, v2alpha1.DefaultDriverName)
	for _, selector := range uncovered {
		c, err := newClusterConfig(selector, r.Driver)
		if err != nil {
			return nil, err
		}
		t := &target{config: c, nodes: s.matching(selector)}
		targets = append(targets, t)
		unmanaged.Delete(t.nodes...)
	}
	for _, node := range sets.List(unmanaged) {
		targets = append(targets, &target{config: newConfig(v2alpha1.NodeConfigKind, node, r.Driver), nodes: []string{node}})
	}
	return targets, nil
}

// clusterConfigs returns the targets among the existing ClusterConfigs, and selectors for new ones that cover the other
// selected nodes without a conflict. There are no new ones beside a user's config, who may want to write more.
func (r *request) clusterConfigs(s *state) (targets []*target, uncovered []labels.Selector, _ error) {
	uncovered = []labels.Selector{r.selector}
	selectedBy := map[string][]*config{}
	var affected []string
	for _, c := range s.configs {
		if !c.isClusterConfig() {
			continue
		}
		selector, err := c.selector()
		if err != nil {
			return nil, nil, err
		}
		t, nodes := &target{config: c, addition: addition{inGroup: !implies(selector, r.selector)}}, s.matching(selector)
		for _, node := range nodes {
			if selectedBy[node] = append(selectedBy[node], c); r.selector.Matches(s.nodes[node]) {
				t.nodes = append(t.nodes, node)
			}
		}
		if areDisjoint(selector, r.selector) {
			continue
		}
		if len(t.nodes) > 0 || c.isOurs() && c.spec.DriverName == cmp.Or(r.Driver, v2alpha1.DefaultDriverName) {
			targets, affected = append(targets, t), append(affected, nodes...)
		}
		var rest []labels.Selector
		for _, u := range uncovered {
			rest = append(rest, subtract(u, selector)...)
		}
		if uncovered = rest; !c.isOurs() || len(rest) > maxNewConfigs {
			uncovered = nil
		}
	}
	for _, node := range affected {
		if both := selectedBy[node]; len(both) > 1 {
			return nil, nil, fmt.Errorf("%s and %s both select %s; resolve that conflict first", both[0], both[1], node)
		}
	}
	return targets, uncovered, nil
}

// newClusterConfig returns an empty ClusterConfig for the nodes.
func newClusterConfig(nodes labels.Selector, driver string) (*config, error) {
	c := newConfig(v2alpha1.ClusterConfigKind, nameOfNodes(nodes), driver)
	selector, err := labelSelectorOf(nodes)
	if err != nil || nodes.Empty() {
		return c, err
	}
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&selector)
	if err != nil {
		return nil, err
	}
	return c, unstructured.SetNestedMap(c.object.Object, content, "spec", "nodeSelector")
}

// matching returns the names of the nodes that the selector matches, in order.
func (s *state) matching(selector labels.Selector) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.nodes)), func(node string) bool {
		return !selector.Matches(s.nodes[node])
	})
}

// network returns nil if no network has the name.
func (s *state) network(name string) *v2alpha1.CiliumNetworkDriverNetwork {
	i := slices.IndexFunc(s.networks, func(n v2alpha1.CiliumNetworkDriverNetwork) bool { return n.Name == name })
	if i >= 0 {
		return &s.networks[i]
	}
	return nil
}
