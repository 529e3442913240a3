// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/ownership"
)

type (
	configSpec = v2alpha1.CiliumNetworkDriverNodeConfigSpec
	poolConfig = v2alpha1.CiliumNetworkDriverDevicePoolConfig
	nodeConfig = v2alpha1.CiliumNetworkDriverNodeConfig
)

// usesAnnotation holds a config's [layer.uses] as JSON.
const usesAnnotation = "networkdriver.cilium.io/ndev-networks"

// config is a NodeConfig or a ClusterConfig. [config.encode] writes spec and uses back to the object.
type config struct {
	object *unstructured.Unstructured
	layer
	groups []*group
	// unwritable is why a write would lose some of the object's content, or nil.
	unwritable error
}

// layer is a place to which networks add: the spec of a config, or the patch of one of its node groups.
type layer struct {
	spec configSpec
	// uses has an entry for each network that has added to the layer, or that depends on what another has added.
	uses map[string]*use
}

func newLayer(uses map[string]use) layer {
	l := layer{uses: map[string]*use{}}
	for network, u := range uses {
		l.uses[network] = &u
	}
	return l
}

// newConfig returns an empty config that is not in the cluster yet.
func newConfig(kind, name, driver string) *config {
	c := &config{object: &unstructured.Unstructured{}, layer: newLayer(nil)}
	c.spec.DriverName = driver
	c.object.SetGroupVersionKind(v2alpha1.SchemeGroupVersion.WithKind(kind))
	c.object.SetName(name)
	return c
}

func decodeConfig(object *unstructured.Unstructured) *config {
	c := &config{object: object}
	var uses map[string]use
	c.unwritable = c.readAnnotation(usesAnnotation, &uses)
	c.layer = newLayer(uses)
	spec, _, err := unstructured.NestedMap(object.Object, c.specPath()...)
	if err == nil {
		err = runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(spec, &c.spec, true)
	}
	if err != nil {
		c.unwritable = fmt.Errorf("cannot read all of %s; upgrade kubectl-ndev to the driver's version: %w", c, err)
	}
	if c.unwritable == nil && c.isClusterConfig() {
		c.unwritable = c.decodeGroups()
	}
	return c
}

func (c *config) readAnnotation(key string, into any) error {
	if text, found := c.object.GetAnnotations()[key]; found {
		if err := json.Unmarshal([]byte(text), into); err != nil {
			return fmt.Errorf("the annotation %s of %s is damaged; remove it: %w", key, c, err)
		}
	}
	return nil
}

func writeAnnotation[T any](object *unstructured.Unstructured, key string, records map[string]T) {
	unstructured.RemoveNestedField(object.Object, "metadata", "annotations", key)
	if len(records) > 0 {
		text, _ := json.Marshal(records) // Marshaling cannot fail for these field types.
		annotate(object, key, string(text))
	}
}

// encode returns the object to write.
func (c *config) encode() (*unstructured.Unstructured, error) {
	if c.unwritable != nil {
		return nil, c.unwritable
	}
	if err := c.validate(); err != nil {
		return nil, err
	}
	return c.marshal()
}

// marshal is [config.encode] without its checks.
func (c *config) marshal() (*unstructured.Unstructured, error) {
	content, err := contentOf(&c.spec)
	if err != nil {
		return nil, err
	}
	object := c.object.DeepCopy()
	writeAnnotation(object, usesAnnotation, c.uses)
	return object, errors.Join(unstructured.SetNestedMap(object.Object, content, c.specPath()...), c.encodeGroups(object))
}

// contentOf returns a spec without the values that the API server fills in.
func contentOf(spec *configSpec) (map[string]any, error) {
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(spec)
	omitZeros(content)
	if spec.DriverName == "" || spec.DriverName == v2alpha1.DefaultDriverName {
		delete(content, "driverName")
	}
	return content, err
}

// isOurs reports whether this command has created the config, and may still change it.
func (c *config) isOurs() bool {
	for _, u := range c.uses {
		if slices.Contains(u.Added, partConfig) {
			return c.owner() == ""
		}
	}
	return false
}

func (c *config) specPath() []string {
	if c.isClusterConfig() {
		return []string{"spec", "spec"}
	}
	return []string{"spec"}
}

// shortKind returns the kind as it is typed in kubectl.
func (c *config) shortKind() string {
	if c.isClusterConfig() {
		return "ndcc"
	}
	return "ndnc"
}

func (c *config) isClusterConfig() bool { return c.object.GetKind() == v2alpha1.ClusterConfigKind }

func (c *config) isNew() bool { return c.object.GetResourceVersion() == "" }

// isGenerated reports whether the operator writes the config.
func (c *config) isGenerated() bool {
	return !c.isClusterConfig() && c.object.GetLabels()[v2alpha1.LabelManagedBy] == v2alpha1.ManagedByOperator
}

func (c *config) String() string { return describe(c.object) }

// selector returns the node selector of a ClusterConfig.
func (c *config) selector() (labels.Selector, error) {
	typed, err := decode[v2alpha1.CiliumNetworkDriverClusterConfig](c.object)
	if err != nil || typed.Spec.NodeSelector == nil {
		return labels.Everything(), err
	}
	selector, err := metav1.LabelSelectorAsSelector(typed.Spec.NodeSelector.AsLabelSelector())
	if err != nil {
		return nil, fmt.Errorf("repair the nodeSelector of %s: %w", c, err)
	}
	return selector, nil
}

func (c *config) owner() string { return ownership.Of(c.object) }
