// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/nodegroup"
)

// groupUsesAnnotation holds the [layer.uses] of each node group as JSON. It is apart from [usesAnnotation], which the
// plugin of release 0.5.0 rewrites.
const groupUsesAnnotation = "networkdriver.cilium.io/ndev-node-groups"

// group is a node group of a ClusterConfig. Its layer is the decoded patch; call [group.save] after changing that.
type group struct {
	v2alpha1.NodeGroup
	layer
	selector labels.Selector
}

func (c *config) decodeGroups() error {
	typed, err := decode[v2alpha1.CiliumNetworkDriverClusterConfig](c.object)
	if err != nil {
		return err
	}
	var uses map[string]map[string]use
	if err := c.readAnnotation(groupUsesAnnotation, &uses); err != nil {
		return err
	}
	parsed, err := nodegroup.Parse(c.specJSON(), typed.Spec.NodeGroups)
	if err != nil {
		return fmt.Errorf("repair %s: %w", c, err)
	}
	for i, stored := range typed.Spec.NodeGroups {
		g := &group{NodeGroup: stored, selector: parsed[i].Selector, layer: newLayer(uses[stored.Name])}
		if err := g.decodePatch(); err != nil {
			return fmt.Errorf("read the node group %s of %s: %w", g.Name, c, err)
		}
		c.groups = append(c.groups, g)
	}
	return nil
}

// decodePatch spells out that each device manager is enabled, because the Go type cannot leave that unset.
func (g *group) decodePatch() error {
	var patch map[string]any
	if err := json.Unmarshal(g.Patch.Raw, &patch); err != nil {
		return err
	}
	managers, _ := patch["deviceManagerConfigs"].(map[string]any)
	for _, value := range managers {
		if manager, ok := value.(map[string]any); ok && manager["enabled"] == nil {
			manager["enabled"] = true
		}
	}
	return runtime.DefaultUnstructuredConverter.FromUnstructured(patch, &g.spec)
}

func (g *group) save() error {
	content, err := contentOf(&g.spec)
	if err == nil {
		g.Patch.Raw, err = json.Marshal(content)
	}
	return err
}

// encodeGroups writes the groups and their records to an object.
func (c *config) encodeGroups(object *unstructured.Unstructured) error {
	var list []any
	uses := map[string]map[string]*use{}
	for _, g := range c.groups {
		content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&g.NodeGroup)
		if err != nil {
			return err
		}
		if list = append(list, content); len(g.uses) > 0 {
			uses[g.Name] = g.uses
		}
	}
	writeAnnotation(object, groupUsesAnnotation, uses)
	unstructured.RemoveNestedField(object.Object, "spec", "nodeGroups")
	if len(list) == 0 {
		return nil
	}
	return unstructured.SetNestedSlice(object.Object, list, "spec", "nodeGroups")
}

// groupOf returns the group of exactly these nodes, or nil.
func (c *config) groupOf(nodes labels.Selector) *group {
	for _, g := range c.groups {
		if implies(g.selector, nodes) && implies(nodes, g.selector) {
			return g
		}
	}
	return nil
}

// addGroup puts a new group first, so that it overrides nothing that the existing groups set.
func (c *config) addGroup(nodes labels.Selector) (*group, error) {
	selector, err := labelSelectorOf(nodes)
	g := &group{v2alpha1.NodeGroup{Name: nameOfNodes(nodes), NodeSelector: selector}, newLayer(nil), nodes}
	c.groups = slices.Insert(c.groups, 0, g)
	return g, err
}

// dropCopiesOf reduces the groups' copies of a pool that the spec has gained to their attributes, so that a user can
// edit the pool in one place.
func (c *config) dropCopiesOf(name string) (err error) {
	common := findPool(&c.spec, name)
	for _, g := range c.groups {
		own := findPool(&g.spec, name)
		if common == nil || own == nil || len(g.uses) == 0 {
			continue
		}
		same := *common
		if same.Attributes, same.Unmanaged = own.Attributes, own.Unmanaged; reflect.DeepEqual(same, *own) {
			if ptr.Deref(own.Unmanaged, false) { // A manager would otherwise take the group's VFs.
				common.Unmanaged = own.Unmanaged
			}
			*own = poolConfig{PoolName: name, Attributes: own.Attributes}
			err = errors.Join(err, g.save())
		}
	}
	return err
}

// specWith returns the spec, with defaults, of a node in these groups. It skips a group that is nil.
func (c *config) specWith(groups ...*group) (*configSpec, error) {
	var patches [][]byte
	for _, g := range c.groups {
		if slices.Contains(groups, g) {
			patches = append(patches, g.Patch.Raw)
		}
	}
	_, spec, err := nodegroup.Apply(c.specJSON(), patches...)
	return spec, err
}

func (c *config) specJSON() []byte {
	spec := c.spec.DeepCopy()
	spec.Default()
	text, _ := json.Marshal(spec) // Marshaling cannot fail for these field types.
	return text
}

// validate checks the spec alone, with each group, and with each two groups that a node can be in.
func (c *config) validate() error {
	var stored []v2alpha1.NodeGroup
	for _, g := range c.groups {
		stored = append(stored, g.NodeGroup)
	}
	if _, err := nodegroup.Parse(c.specJSON(), stored); err != nil {
		return fmt.Errorf("%s would be invalid: %w", c, err)
	}
	groups := append([]*group{nil}, c.groups...)
	for i, a := range groups {
		for _, b := range groups[i:] {
			if a != nil && areDisjoint(a.selector, b.selector) {
				continue
			}
			spec, err := c.specWith(a, b)
			if err == nil {
				err = spec.Validate()
			}
			if err != nil {
				return fmt.Errorf("%s would be invalid: %w", c, err)
			}
		}
	}
	return nil
}
