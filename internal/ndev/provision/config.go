// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

type (
	configSpec = v2alpha1.CiliumNetworkDriverNodeConfigSpec
	poolConfig = v2alpha1.CiliumNetworkDriverDevicePoolConfig
	nodeConfig = v2alpha1.CiliumNetworkDriverNodeConfig
)

// usesAnnotation holds a config's [config.uses] as JSON.
const usesAnnotation = "networkdriver.cilium.io/ndev-networks"

// config is a NodeConfig or a ClusterConfig. [config.encode] writes spec and uses back to the object.
type config struct {
	object *unstructured.Unstructured
	spec   configSpec
	// uses has an entry for each network that has added to the config, or that depends on what another has added.
	uses map[string]*use
	// unwritable is why a write would lose some of the object's content, or nil.
	unwritable error
}

// newConfig returns an empty config that is not in the cluster yet.
func newConfig(kind, name, driver string) *config {
	c := &config{object: &unstructured.Unstructured{}, spec: configSpec{DriverName: driver}, uses: map[string]*use{}}
	c.object.SetGroupVersionKind(v2alpha1.SchemeGroupVersion.WithKind(kind))
	c.object.SetName(name)
	return c
}

func decodeConfig(object *unstructured.Unstructured) *config {
	c := &config{object: object, uses: map[string]*use{}}
	spec, _, err := unstructured.NestedMap(object.Object, c.specPath()...)
	if err == nil {
		err = runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(spec, &c.spec, true)
	}
	if err != nil {
		c.unwritable = fmt.Errorf("cannot read all of %s; upgrade kubectl-ndev to the driver's version: %w", c, err)
	}
	if text, found := object.GetAnnotations()[usesAnnotation]; found {
		var uses map[string]use
		if err := json.Unmarshal([]byte(text), &uses); err != nil {
			c.unwritable = fmt.Errorf("the annotation %s of %s is damaged; remove it: %w", usesAnnotation, c, err)
		}
		for network, u := range uses {
			c.uses[network] = &u
		}
	}
	return c
}

// encode returns the object to write.
func (c *config) encode() (*unstructured.Unstructured, error) {
	if c.unwritable != nil {
		return nil, c.unwritable
	}
	checked := c.spec.DeepCopy()
	checked.Default()
	if err := checked.Validate(); err != nil {
		return nil, fmt.Errorf("%s would be invalid: %w", c, err)
	}
	object, err := c.withSpec(c.object, &c.spec)
	if err != nil {
		return nil, err
	}
	unstructured.RemoveNestedField(object.Object, "metadata", "annotations", usesAnnotation)
	if len(c.uses) > 0 {
		text, _ := json.Marshal(c.uses) // Marshaling cannot fail for these field types.
		annotate(object, usesAnnotation, string(text))
	}
	return object, nil
}

// withSpec returns a copy of an object of the config's kind, with another spec.
func (c *config) withSpec(object *unstructured.Unstructured, spec *configSpec) (*unstructured.Unstructured, error) {
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(spec)
	if err != nil {
		return nil, err
	}
	omitZeros(content)
	if spec.DriverName == "" || spec.DriverName == v2alpha1.DefaultDriverName {
		delete(content, "driverName")
	}
	object = object.DeepCopy()
	return object, unstructured.SetNestedMap(object.Object, content, c.specPath()...)
}

func (c *config) specPath() []string {
	if c.isClusterConfig() {
		return []string{"spec", "spec"}
	}
	return []string{"spec"}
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

// owner names the program that would revert a change to the config, or returns "".
func (c *config) owner() string {
	has := func(keys ...string) bool {
		return slices.ContainsFunc(keys, func(key string) bool {
			return c.object.GetLabels()[key] != "" || c.object.GetAnnotations()[key] != ""
		})
	}
	// With its default tracking, Argo CD 2 sets only the label app.kubernetes.io/instance, which anyone may use.
	writtenByArgo := slices.ContainsFunc(c.object.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool {
		return strings.HasPrefix(e.Manager, "argocd")
	})
	switch controller := metav1.GetControllerOf(c.object); {
	case has("kustomize.toolkit.fluxcd.io/name", "helm.toolkit.fluxcd.io/name"):
		return "Flux"
	case has("argocd.argoproj.io/tracking-id", "argocd.argoproj.io/instance"), writtenByArgo:
		return "Argo CD"
	case has("meta.helm.sh/release-name"), c.object.GetLabels()["app.kubernetes.io/managed-by"] == "Helm":
		return "Helm"
	case controller != nil:
		return controller.Kind + " " + controller.Name
	}
	return ""
}
