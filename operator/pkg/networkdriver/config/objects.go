// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package config

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// This package has its own Go types for the two kinds, for two reasons. It copies a spec verbatim, including fields
// that it does not know. It also never needs the status of a node config, which can be large.

// clusterConfig is a CiliumNetworkDriverClusterConfig.
type clusterConfig struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	Spec              clusterConfigSpec                               `json:"spec"`
	Status            v2alpha1.CiliumNetworkDriverClusterConfigStatus `json:"status,omitzero"`
}

type clusterConfigSpec struct {
	NodeSelector *v2alpha1.LabelSelector `json:"nodeSelector,omitempty"`
	Spec         json.RawMessage         `json:"spec,omitempty"`
}

type clusterConfigList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`
	Items           []clusterConfig `json:"items"`
}

// nodeConfig is a CiliumNetworkDriverNodeConfig.
type nodeConfig struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	// Spec is empty after trim.
	Spec json.RawMessage `json:"spec,omitempty"`

	// digest is the digest of the spec. trim sets it.
	digest digest
	// writtenDigest is the digest of the spec that the operator sent when the API server returned this object. It
	// differs from digest if the server added or dropped fields.
	writtenDigest digest
}

type nodeConfigList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`
	Items           []nodeConfig `json:"items"`
}

// newScheme returns a scheme with this package's types for the two kinds.
func newScheme() *runtime.Scheme {
	scheme := runtime.NewScheme()
	for kind, object := range map[string]runtime.Object{
		v2alpha1.ClusterConfigKind: &clusterConfig{}, v2alpha1.ClusterConfigKind + "List": &clusterConfigList{},
		v2alpha1.NodeConfigKind: &nodeConfig{}, v2alpha1.NodeConfigKind + "List": &nodeConfigList{},
	} {
		scheme.AddKnownTypeWithName(v2alpha1.SchemeGroupVersion.WithKind(kind), object)
	}
	metav1.AddToGroupVersion(scheme, v2alpha1.SchemeGroupVersion)
	return scheme
}

// DeepCopyObject implements [runtime.Object].
func (c *clusterConfig) DeepCopyObject() runtime.Object {
	out := &clusterConfig{TypeMeta: c.TypeMeta}
	c.ObjectMeta.DeepCopyInto(&out.ObjectMeta)
	out.Spec = clusterConfigSpec{NodeSelector: c.Spec.NodeSelector.DeepCopy(), Spec: slices.Clone(c.Spec.Spec)}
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

// DeepCopyObject implements [runtime.Object].
func (n *nodeConfig) DeepCopyObject() runtime.Object {
	out := &nodeConfig{TypeMeta: n.TypeMeta, Spec: slices.Clone(n.Spec), digest: n.digest,
		writtenDigest: n.writtenDigest}
	n.ObjectMeta.DeepCopyInto(&out.ObjectMeta)
	return out
}

// DeepCopyObject implements [runtime.Object].
func (l *nodeConfigList) DeepCopyObject() runtime.Object {
	out := &nodeConfigList{TypeMeta: l.TypeMeta, ListMeta: *l.ListMeta.DeepCopy()}
	for i := range l.Items {
		out.Items = append(out.Items, *l.Items[i].DeepCopyObject().(*nodeConfig))
	}
	return out
}

// digest is a hash of a spec's content.
type digest [16]byte

func (d digest) String() string { return hex.EncodeToString(d[:]) }

// digestOf returns the digest of a spec. The order of the fields does not matter.
func digestOf(spec json.RawMessage) (digest, error) {
	var value any
	if len(spec) > 0 {
		decoder := json.NewDecoder(bytes.NewReader(spec))
		decoder.UseNumber()
		if err := decoder.Decode(&value); err != nil {
			return digest{}, err
		}
	}
	canonical, err := json.Marshal(value)
	if err != nil {
		return digest{}, err
	}
	sum := sha256.Sum256(canonical)
	return digest(sum[:len(digest{})]), nil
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
	return typed.Validate()
}

// trim drops the fields that the operator does not compare, and replaces the spec with its digest. It is idempotent,
// because an informer may transform an object twice.
func (n *nodeConfig) trim() error {
	if n.digest != (digest{}) {
		return nil
	}
	var err error
	if n.digest, err = digestOf(n.Spec); err != nil {
		return fmt.Errorf("spec of %s %s: %w", v2alpha1.NodeConfigKind, n.Name, err)
	}
	n.Spec = nil
	n.ObjectMeta = metav1.ObjectMeta{
		Name: n.Name, UID: n.UID, ResourceVersion: n.ResourceVersion, Generation: n.Generation,
		CreationTimestamp: n.CreationTimestamp, DeletionTimestamp: n.DeletionTimestamp,
		Labels:      only(n.Labels, v2alpha1.LabelManagedBy),
		Annotations: only(n.Annotations, v2alpha1.AnnotationClusterConfig),
	}
	return nil
}

// only returns a copy of m that contains at most the given key. The result is nil only if m is nil.
func only(m map[string]string, key string) map[string]string {
	if m == nil {
		return nil
	}
	if value, ok := m[key]; ok {
		return map[string]string{key: value}
	}
	return map[string]string{}
}

// generated reports whether the operator created or took over the node config.
func (n *nodeConfig) generated() bool {
	return n.Labels[v2alpha1.LabelManagedBy] == v2alpha1.ManagedByOperator
}

// clusterConfig returns the name of the cluster config from which the node config was created.
func (n *nodeConfig) clusterConfig() string { return n.Annotations[v2alpha1.AnnotationClusterConfig] }

// is reports whether the node config matches the given cluster config and spec.
func (n *nodeConfig) is(clusterConfig string, spec digest) bool {
	return n.generated() && n.clusterConfig() == clusterConfig && (n.digest == spec || n.writtenDigest == spec)
}

// transformNodeConfig trims a node config before it enters the cache.
func transformNodeConfig(object any) (any, error) {
	if n, ok := object.(*nodeConfig); ok {
		if err := n.trim(); err != nil {
			return nil, err
		}
	}
	return object, nil
}

// transformClusterConfig drops managed fields and annotations before a cluster config enters the cache.
func transformClusterConfig(object any) (any, error) {
	if c, ok := object.(*clusterConfig); ok {
		c.ManagedFields, c.Annotations = nil, nil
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
