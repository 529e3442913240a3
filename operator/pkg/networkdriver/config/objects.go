// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"encoding/json"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/crdvalidation"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
)

type (
	nodeConfig = nodeconfigs.NodeConfig
	digest     = nodeconfigs.Digest
)

// clusterConfig is a CiliumNetworkDriverClusterConfig whose spec can be copied verbatim, including fields that the
// operator does not know.
type clusterConfig struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	Spec              clusterConfigSpec                               `json:"spec"`
	Status            v2alpha1.CiliumNetworkDriverClusterConfigStatus `json:"status,omitzero"`
}

type clusterConfigSpec struct {
	NodeSelector *v2alpha1.LabelSelector `json:"nodeSelector,omitempty"`
	Spec         json.RawMessage         `json:"spec,omitempty"`
	NodeGroups   []v2alpha1.NodeGroup    `json:"nodeGroups,omitempty"`
}

type clusterConfigList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`
	Items           []clusterConfig `json:"items"`
}

// addToScheme registers this package's type for cluster configs.
func addToScheme(scheme *runtime.Scheme) error {
	version := v2alpha1.SchemeGroupVersion
	scheme.AddKnownTypeWithName(version.WithKind(v2alpha1.ClusterConfigKind), &clusterConfig{})
	scheme.AddKnownTypeWithName(version.WithKind(v2alpha1.ClusterConfigKind+"List"), &clusterConfigList{})
	return nil
}

// DeepCopyObject implements [runtime.Object].
func (c *clusterConfig) DeepCopyObject() runtime.Object {
	out := &clusterConfig{TypeMeta: c.TypeMeta}
	c.ObjectMeta.DeepCopyInto(&out.ObjectMeta)
	out.Spec = clusterConfigSpec{NodeSelector: c.Spec.NodeSelector.DeepCopy(), Spec: slices.Clone(c.Spec.Spec)}
	for _, group := range c.Spec.NodeGroups {
		out.Spec.NodeGroups = append(out.Spec.NodeGroups, *group.DeepCopy())
	}
	c.Status.DeepCopyInto(&out.Status)
	return out
}

// DeepCopyObject implements [runtime.Object].
func (l *clusterConfigList) DeepCopyObject() runtime.Object {
	out := &clusterConfigList{TypeMeta: l.TypeMeta, ListMeta: *l.ListMeta.DeepCopy()}
	for i := range l.Items {
		out.Items = append(out.Items, *l.Items[i].DeepCopyObject().(*clusterConfig))
	}
	return out
}

// selector returns the node selector. An unset selector matches all nodes.
func (c *clusterConfig) selector() (labels.Selector, error) {
	if c.Spec.NodeSelector == nil {
		return labels.Everything(), nil
	}
	return metav1.LabelSelectorAsSelector(c.Spec.NodeSelector.AsLabelSelector())
}

// lastValidSelector returns the last valid selector recorded in the status, or nil if there is none.
func (c *clusterConfig) lastValidSelector() labels.Selector {
	if c.Status.LastValidSelector == nil {
		return nil
	}
	selector, err := labels.Parse(*c.Status.LastValidSelector)
	if err != nil {
		return nil
	}
	return selector
}

// validate returns the config's validation error, or nil.
func (c *clusterConfig) validate() error {
	typed := v2alpha1.CiliumNetworkDriverClusterConfig{
		ObjectMeta: metav1.ObjectMeta{Name: c.Name},
		Spec:       v2alpha1.CiliumNetworkDriverClusterConfigSpec{NodeSelector: c.Spec.NodeSelector},
	}
	if err := json.Unmarshal(c.Spec.Spec, &typed.Spec.Spec); err != nil {
		return fmt.Errorf("spec.spec: %w", err)
	}
	typed.Spec.Spec.Default()
	return crdvalidation.ClusterConfig(&typed) // It may have been stored under Cilium's laxer CRD.
}

// transformClusterConfig drops managed fields and annotations before a cluster config enters the cache.
func transformClusterConfig(object any) (any, error) {
	if c, ok := object.(*clusterConfig); ok {
		c.ManagedFields = nil
		c.Annotations = nil
	}
	return object, nil
}

// transformCiliumNode keeps only a CiliumNode's identity and labels in the cache.
func transformCiliumNode(object any) (any, error) {
	if n, ok := object.(*metav1.PartialObjectMetadata); ok {
		n.ObjectMeta = metav1.ObjectMeta{Name: n.Name, UID: n.UID, ResourceVersion: n.ResourceVersion, Labels: n.Labels}
	}
	return object, nil
}
