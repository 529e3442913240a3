// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package nodeconfigs has the Go type in which the operator's controllers share node configs. Unlike the type in
// package v2alpha1, it covers spec fields that the operator does not know, and it is small enough to cache for each node.
package nodeconfigs

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/networks/addresscheck"
	"github.com/cilium/networkdriver/pkg/k8s/networks/announcement"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
)

// NodeConfig is a CiliumNetworkDriverNodeConfig.
type NodeConfig struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	// Spec is empty after Trim.
	Spec json.RawMessage `json:"spec,omitempty"`
	// Wishes are shared by copies.
	Wishes []v2alpha1.Wish `json:"wishes,omitempty"`
	Status Status          `json:"status,omitzero"`

	// SpecPools are the names of the spec's pools, and HasDefaults is true if the spec has nothing but defaults. Trim
	// sets both.
	SpecPools   []string `json:"-"`
	HasDefaults bool     `json:"-"`
	// Digest is the digest of the spec. Trim sets it.
	Digest Digest `json:"-"`
	// WrittenDigest is the digest of the spec that the operator sent when the API server returned this object. It
	// differs from Digest if the server added or dropped fields.
	WrittenDigest Digest `json:"-"`
	// Verdicts is what the node serves. Trim sets it, and copies share its map.
	Verdicts serving.NodeVerdicts `json:"-"`
	// RestrictedPools have claims: NetworkOnly. Trim sets it, and copies share it.
	RestrictedPools []string `json:"-"`
	// UsedPools have prepared devices, and may have left the config since. Trim sets it, and copies share it.
	UsedPools []string `json:"-"`
}

// List is a list of node configs.
type List struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`
	Items           []NodeConfig `json:"items"`
}

// Status is a node config's status. After Trim it has only the conditions, the fields about addresses, and the names
// and PFs of the pools.
type Status = v2alpha1.CiliumNetworkDriverNodeConfigStatus

// Pool is the status of a pool.
type Pool = v2alpha1.DevicePoolStatus

// AddToScheme registers this package's type for node configs.
func AddToScheme(scheme *runtime.Scheme) error {
	scheme.AddKnownTypeWithName(v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.NodeConfigKind), &NodeConfig{})
	scheme.AddKnownTypeWithName(v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.NodeConfigKind+"List"), &List{})
	return nil
}

// DeepCopyObject implements [runtime.Object].
func (n *NodeConfig) DeepCopyObject() runtime.Object {
	out := &NodeConfig{TypeMeta: n.TypeMeta, Spec: slices.Clone(n.Spec), Digest: n.Digest,
		WrittenDigest: n.WrittenDigest, Verdicts: n.Verdicts, RestrictedPools: n.RestrictedPools,
		Wishes: n.Wishes, SpecPools: n.SpecPools, HasDefaults: n.HasDefaults, UsedPools: n.UsedPools}
	n.ObjectMeta.DeepCopyInto(&out.ObjectMeta)
	n.Status.DeepCopyInto(&out.Status)
	return out
}

// DeepCopyObject implements [runtime.Object].
func (l *List) DeepCopyObject() runtime.Object {
	out := &List{TypeMeta: l.TypeMeta, ListMeta: *l.ListMeta.DeepCopy()}
	for i := range l.Items {
		out.Items = append(out.Items, *l.Items[i].DeepCopyObject().(*NodeConfig))
	}
	return out
}

// Digest is a hash of a spec's content.
type Digest [16]byte

func (d Digest) String() string { return hex.EncodeToString(d[:]) }

// DigestOf returns the digest of a spec. The order of the fields does not matter.
func DigestOf(spec json.RawMessage) (Digest, error) {
	var value any
	if len(spec) > 0 {
		decoder := json.NewDecoder(bytes.NewReader(spec))
		decoder.UseNumber()
		if err := decoder.Decode(&value); err != nil {
			return Digest{}, err
		}
	}
	canonical, err := json.Marshal(value)
	if err != nil {
		return Digest{}, err
	}
	sum := sha256.Sum256(canonical)
	return Digest(sum[:len(Digest{})]), nil
}

// Trim drops the fields that the operator does not compare, and replaces the spec with its digest and verdicts. It is
// idempotent, because an informer may transform an object twice.
func (n *NodeConfig) Trim() error {
	if n.Digest != (Digest{}) {
		return nil
	}
	var err error
	n.Digest, err = DigestOf(n.Spec)
	if err != nil {
		return fmt.Errorf("spec of %s %s: %w", v2alpha1.NodeConfigKind, n.Name, err)
	}
	typed := &v2alpha1.CiliumNetworkDriverNodeConfig{ObjectMeta: n.ObjectMeta, Wishes: n.Wishes, Status: n.Status}
	_ = json.Unmarshal(n.Spec, &typed.Spec) // The CRD has checked the types, and the agent reports an invalid spec.
	n.Verdicts = serving.Of(typed)
	n.HasDefaults = hasOnlyDefaults(n.Spec)
	n.Spec = nil
	for _, pool := range typed.Spec.Pools {
		n.SpecPools = append(n.SpecPools, pool.PoolName)
	}
	for _, pool := range wishes.Pools(typed) {
		if pool.Claims == v2alpha1.ClaimsNetworkOnly {
			n.RestrictedPools = append(n.RestrictedPools, pool.PoolName)
		}
	}
	for _, pool := range n.Status.Pools {
		if pool.Allocated > 0 {
			n.UsedPools = append(n.UsedPools, pool.Name)
		}
	}
	n.Status = Status{
		Conditions: n.Status.Conditions, AddressDigest: n.Status.AddressDigest,
		DuplicateAddresses: n.Status.DuplicateAddresses, Routing: n.Status.Routing,
	}
	pfs := wishes.PFs(typed)
	for _, pool := range slices.Sorted(maps.Keys(pfs)) {
		n.Status.Pools = append(n.Status.Pools, Pool{Name: pool, PFs: pfs[pool]})
	}
	n.ObjectMeta = metav1.ObjectMeta{
		Name: n.Name, UID: n.UID, ResourceVersion: n.ResourceVersion, Generation: n.Generation,
		CreationTimestamp: n.CreationTimestamp, DeletionTimestamp: n.DeletionTimestamp,
		Labels: only(n.Labels, v2alpha1.LabelManagedBy),
		Annotations: only(n.Annotations, append(announcement.Annotations(), v2alpha1.AnnotationClusterConfig,
			v2alpha1.AnnotationForNetworks, addresscheck.DuplicatesAnnotation, clusterranges.Annotation,
			serviceaddress.NodeAnnotation)...),
	}
	return nil
}

// hasOnlyDefaults is false for a spec with a field that the operator does not know.
func hasOnlyDefaults(encoded json.RawMessage) bool {
	var spec, defaults v2alpha1.CiliumNetworkDriverNodeConfigSpec
	decoder := json.NewDecoder(bytes.NewReader(encoded))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(&spec)
	spec.Default()
	defaults.Default()
	return err == nil && equality.Semantic.DeepEqual(spec, defaults)
}

// only returns a copy of m that contains at most the given keys. The result is nil only if m is nil.
func only(m map[string]string, keys ...string) map[string]string {
	if m == nil {
		return nil
	}
	kept := map[string]string{}
	for _, key := range keys {
		if value, ok := m[key]; ok {
			kept[key] = value
		}
	}
	return kept
}

// Generated reports whether the operator created or took over the node config.
func (n *NodeConfig) Generated() bool {
	return n.Labels[v2alpha1.LabelManagedBy] == v2alpha1.ManagedByOperator
}

// IsOnlyForNetworks reports whether the operator has created the node config for wishes, and nobody has given it a spec.
func (n *NodeConfig) IsOnlyForNetworks() bool {
	return n.Annotations[v2alpha1.AnnotationForNetworks] != "" && n.HasDefaults
}

// ClusterConfig returns the name of the cluster config from which the node config was created.
func (n *NodeConfig) ClusterConfig() string { return n.Annotations[v2alpha1.AnnotationClusterConfig] }

// Is reports whether the node config matches the given cluster config and spec.
func (n *NodeConfig) Is(clusterConfig string, spec Digest) bool {
	return n.Generated() && n.ClusterConfig() == clusterConfig && (n.Digest == spec || n.WrittenDigest == spec)
}

// Transform trims a node config before it enters the cache.
func Transform(object any) (any, error) {
	if n, ok := object.(*NodeConfig); ok {
		if err := n.Trim(); err != nil {
			return nil, err
		}
	}
	return object, nil
}
