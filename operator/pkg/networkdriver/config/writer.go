// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	k8sclient "github.com/cilium/networkdriver/pkg/k8s/client"
)

// fieldManager is the field manager of the operator's writes.
const fieldManager = "cilium-network-driver-operator"

// writer reconciles node configs. Each change costs one API write and no read.
type writer struct {
	log      *slog.Logger
	tracker  *tracker
	throttle *throttle
	client   client.Client // has no cache
	events   events.EventRecorder
	metrics  *metrics
}

// Reconcile implements [reconcile.TypedReconciler] for a node's config. An error causes a retry.
func (w *writer) Reconcile(ctx context.Context, node string) (reconcile.Result, error) {
	if w.tracker.plan(node).operation == opNone {
		return reconcile.Result{}, nil
	}
	if err := w.throttle.wait(ctx); err != nil {
		return reconcile.Result{}, nil // The operator is stopping.
	}
	c := w.tracker.plan(node)
	if c.operation == opNone {
		return reconcile.Result{}, nil
	}
	answer, err := w.write(ctx, c)
	w.throttle.report(ctx, err)
	w.metrics.wrote("nodeconfig", string(c.operation), err)
	switch {
	case ctx.Err() != nil:
		return reconcile.Result{}, nil
	case err == nil, c.operation == opDelete && apierrors.IsNotFound(err):
		w.log.Debug("Node config is written", "nodeConfig", node, "operation", c.operation, "clusterConfig", c.clusterConfig)
		if c.operation == opUpdate && c.writesSpec && !c.actual.Generated() && !c.actual.IsOnlyForNetworks() {
			w.reportTakeover(c)
		}
		w.tracker.wrote(c, answer)
		return reconcile.Result{}, nil
	case unavailable(err):
		return reconcile.Result{}, fmt.Errorf("%s %s %s: %w", c.operation, v2alpha1.NodeConfigKind, node, err)
	case isStale(c, err):
		return reconcile.Result{}, w.reread(ctx, c, err)
	}
	w.tracker.failed(c, err)
	return reconcile.Result{}, fmt.Errorf("%s %s %s: %w", c.operation, v2alpha1.NodeConfigKind, node, err)
}

// isStale reports whether a write failed because it was based on an outdated view of the object.
func isStale(c change, err error) bool {
	switch c.operation {
	case opCreate:
		return apierrors.IsAlreadyExists(err)
	case opUpdate:
		return apierrors.IsNotFound(err) || apierrors.IsConflict(err) || k8sclient.IsPatchTestFailed(err)
	case opDelete:
		return apierrors.IsConflict(err)
	}
	return false
}

// reread reads the node config directly, because the watch may be late or broken. The tracker then plans again.
func (w *writer) reread(ctx context.Context, c change, cause error) error {
	object := &nodeConfig{}
	err := w.client.Get(ctx, client.ObjectKey{Name: c.node}, object)
	switch {
	case apierrors.IsNotFound(err):
		object = nil
	case err != nil:
		w.throttle.report(ctx, err)
		return fmt.Errorf("read %s %s after %q: %w", v2alpha1.NodeConfigKind, c.node, cause, err)
	default:
		if err := object.Trim(); err != nil {
			return err
		}
	}
	w.tracker.reread(c.node, object)
	return nil
}

// write performs the change and returns the API server's response.
func (w *writer) write(ctx context.Context, c change) (*nodeConfig, error) {
	object := &nodeConfig{ObjectMeta: metav1.ObjectMeta{Name: c.node}}
	var err error
	switch c.operation {
	case opCreate:
		object.Spec, object.Labels, object.Annotations = c.owned()
		object.Wishes = c.wishes
		err = w.client.Create(ctx, object, client.FieldOwner(fieldManager))
	case opUpdate:
		var patch []byte
		patch, err = updatePatch(c)
		if err == nil {
			err = w.client.Patch(ctx, object, client.RawPatch(types.JSONPatchType, patch), client.FieldOwner(fieldManager))
		}
	case opDelete:
		unchanged := client.Preconditions{UID: &c.actual.UID}
		if !c.actual.Generated() {
			unchanged.ResourceVersion = &c.actual.ResourceVersion // Someone may have written a spec meanwhile.
		}
		return nil, w.client.Delete(ctx, object, unchanged)
	}
	if err != nil {
		return nil, err
	}
	return object, object.Trim()
}

// reportTakeover records an event on both objects when a cluster config takes over a manually created node config. The
// related object is referenced without its UID, so that the recorder merges the events of repeated takeovers.
func (w *writer) reportTakeover(c change) {
	w.log.Warn("Took over a manually created node config", "nodeConfig", c.node, "clusterConfig", c.clusterConfig)
	reference := func(kind, name string, uid types.UID) *corev1.ObjectReference {
		return &corev1.ObjectReference{APIVersion: v2alpha1.SchemeGroupVersion.String(), Kind: kind, Name: name, UID: uid}
	}
	w.events.Eventf(reference(v2alpha1.NodeConfigKind, c.node, c.actual.UID), reference(v2alpha1.ClusterConfigKind, c.clusterConfig, ""),
		corev1.EventTypeWarning, reasonTakenOver, "TakeOver",
		"Cluster config %s selects this node and has taken over this manually created node config: the operator has "+
			"replaced its spec", c.clusterConfig)
	w.events.Eventf(reference(v2alpha1.ClusterConfigKind, c.clusterConfig, c.clusterConfigUID), reference(v2alpha1.NodeConfigKind, c.node, ""),
		corev1.EventTypeWarning, reasonTakenOver, "TakeOver",
		"Node config %s was created manually; because this cluster config selects its node, the operator has taken "+
			"it over and replaced its spec", c.node)
}

// patchOperation is an operation of a JSON patch.
type patchOperation struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value,omitzero"`
}

// owned returns the spec, the labels and the annotations of a node config that the operator writes. One that exists only
// for its wishes lacks the label, so that anyone may give it a spec.
func (c change) owned() (spec json.RawMessage, labels, annotations map[string]string) {
	if c.clusterConfig == "" {
		return json.RawMessage("{}"), nil, map[string]string{v2alpha1.AnnotationForNetworks: "true"}
	}
	return c.spec, map[string]string{v2alpha1.LabelManagedBy: v2alpha1.ManagedByOperator},
		map[string]string{v2alpha1.AnnotationClusterConfig: c.clusterConfig}
}

// updatePatch returns a JSON patch that replaces the wishes, and if the change says so, the spec and the operator's
// labels and annotations. It keeps all others. The patch fails unless the object has the UID and generation that the
// change was planned for.
func updatePatch(c change) ([]byte, error) {
	patch := []patchOperation{
		{"test", "/metadata/uid", c.actual.UID},
		{"test", "/metadata/generation", c.actual.Generation},
	}
	if c.writesSpec {
		if c.actual.Labels == nil || c.actual.Annotations == nil || c.clusterConfig == "" {
			// The patch creates a map, which must not replace a map that was added in the meantime, or it removes keys.
			// Metadata changes do not increment the generation, so test the resource version.
			patch = append(patch, patchOperation{"test", "/metadata/resourceVersion", c.actual.ResourceVersion})
		}
		spec, labels, annotations := c.owned()
		patch = slices.Concat(patch, []patchOperation{{"add", "/spec", spec}},
			setKeys("/metadata/labels", c.actual.Labels, labels, v2alpha1.LabelManagedBy),
			setKeys("/metadata/annotations", c.actual.Annotations, annotations,
				v2alpha1.AnnotationClusterConfig, v2alpha1.AnnotationForNetworks))
	}
	if len(c.wishes) > 0 {
		patch = append(patch, patchOperation{"add", "/wishes", c.wishes})
	} else if len(c.actual.Wishes) > 0 {
		patch = append(patch, patchOperation{Op: "remove", Path: "/wishes"})
	}
	return json.Marshal(patch)
}

// setKeys returns the operations that make these keys of a map as they are in wanted, creating the map if necessary.
func setKeys(path string, existing, wanted map[string]string, keys ...string) (patch []patchOperation) {
	if existing == nil && wanted != nil {
		return []patchOperation{{"add", path, wanted}}
	}
	for _, key := range keys {
		at := path + "/" + strings.NewReplacer("~", "~0", "/", "~1").Replace(key)
		if value, isWanted := wanted[key]; isWanted {
			patch = append(patch, patchOperation{"add", at, value})
		} else if _, exists := existing[key]; exists {
			patch = append(patch, patchOperation{Op: "remove", Path: at})
		}
	}
	return patch
}
