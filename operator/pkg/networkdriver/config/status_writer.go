// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	k8sclient "github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
)

// progressInterval is the interval between status updates while a cluster config's node configs are being written.
const progressInterval = 30 * time.Second

// statusWriter writes the status of cluster configs when it has changed.
type statusWriter struct {
	log      *slog.Logger
	tracker  *tracker
	throttle *throttle
	client   client.SubResourceWriter
	events   events.EventRecorder
	metrics  *metrics

	mu sync.Mutex // guards waitingSince
	// waitingSince maps a cluster config to the time since which its status write has been postponed.
	waitingSince map[string]time.Time
}

// Reconcile implements [reconcile.TypedReconciler] for the status of a cluster config.
func (s *statusWriter) Reconcile(ctx context.Context, name string) (reconcile.Result, error) {
	v := s.tracker.summary(name)
	if v == nil {
		s.forget(name)
		return reconcile.Result{}, nil
	}
	if delay := s.delay(name, v); delay > 0 {
		return reconcile.Result{RequeueAfter: delay}, nil
	}
	status, result := s.wanted(v)
	if equality.Semantic.DeepEqual(status, v.object.Status) {
		s.forget(name)
		return result, nil
	}
	if err := s.throttle.wait(ctx); err != nil {
		return reconcile.Result{}, nil // The operator is stopping.
	}
	v = s.tracker.summary(name)
	if v == nil {
		return reconcile.Result{}, nil
	}
	status, result = s.wanted(v)
	if equality.Semantic.DeepEqual(status, v.object.Status) {
		return result, nil
	}
	answer, err := s.write(ctx, v.object, status)
	s.throttle.report(ctx, err)
	s.metrics.wrote("clusterconfig", "status", err)
	switch {
	case ctx.Err() != nil:
		return reconcile.Result{}, nil
	case apierrors.IsNotFound(err), k8sclient.IsPatchTestFailed(err):
		return reconcile.Result{}, nil // The config was deleted, and the watch will report that.
	case err != nil:
		return reconcile.Result{}, fmt.Errorf("status of %s %s: %w", v2alpha1.ClusterConfigKind, name, err)
	}
	s.forget(name)
	s.tracker.wroteStatus(answer)
	s.emitEvents(v, status)
	return result, nil
}

// wanted returns the whole status of a cluster config, and when to check it again.
func (s *statusWriter) wanted(v *summary) (v2alpha1.CiliumNetworkDriverClusterConfigStatus, reconcile.Result) {
	s.tracker.judge(v)
	status := v.status()
	result := reconcile.Result{RequeueAfter: v.reportNodes(&status)}
	return status, result
}

// delay returns how long to postpone the status write while node configs are still being written, or while only the
// reports of nodes arrive.
func (s *statusWriter) delay(name string, v *summary) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	interval := progressInterval
	if v.isFinal() {
		status := v.status()
		status.ServingNodes = v.object.Status.ServingNodes
		if !equality.Semantic.DeepEqual(status, v.object.Status) {
			delete(s.waitingSince, name)
			return 0
		}
		interval = serving.BatchDelay(v.Matched)
	}
	since, ok := s.waitingSince[name]
	if !ok {
		since = time.Now()
		s.waitingSince[name] = since
	}
	return time.Until(since.Add(interval))
}

func (s *statusWriter) forget(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waitingSince, name)
}

// write replaces the object's status. The UID test protects a newer object with the same name.
func (s *statusWriter) write(ctx context.Context, object *clusterConfig, status v2alpha1.CiliumNetworkDriverClusterConfigStatus) (*clusterConfig, error) {
	patch, err := json.Marshal([]patchOperation{
		{"test", "/metadata/uid", object.UID},
		{"add", "/status", status},
	})
	if err != nil {
		return nil, err
	}
	answer := &clusterConfig{ObjectMeta: metav1.ObjectMeta{Name: object.Name}}
	return answer, s.client.Patch(ctx, answer, client.RawPatch(types.JSONPatchType, patch), &client.SubResourcePatchOptions{
		PatchOptions: client.PatchOptions{FieldManager: fieldManager},
	})
}

// emitEvents logs and records events when a status change starts or resolves a conflict, or marks the config as
// invalid.
func (s *statusWriter) emitEvents(v *summary, status v2alpha1.CiliumNetworkDriverClusterConfigStatus) {
	regarding := &corev1.ObjectReference{
		APIVersion: v2alpha1.SchemeGroupVersion.String(), Kind: v2alpha1.ClusterConfigKind, Name: v.object.Name, UID: v.object.UID,
	}
	log := s.log.With("clusterConfig", v.object.Name)
	before := meta.FindStatusCondition(v.object.Status.Conditions, v2alpha1.ConditionConflicting)
	wasConflict := before != nil && before.Status == metav1.ConditionTrue
	conflict := meta.FindStatusCondition(status.Conditions, v2alpha1.ConditionConflicting)
	switch {
	case conflict.Status == metav1.ConditionTrue && !wasConflict:
		log.Warn("Cluster config is in conflict", "winner", v.Winner, "nodes", v.Contested)
		s.events.Eventf(regarding, nil, corev1.EventTypeWarning, "ConfigurationConflict", "Assign", "%s", shorten(conflict.Message, maxEventLength))
	case conflict.Status != metav1.ConditionTrue && wasConflict && v.invalid == nil:
		log.Info("Cluster config is no longer in conflict")
		s.events.Eventf(regarding, nil, corev1.EventTypeNormal, "ConflictResolved", "Assign",
			"The conflict is resolved: this cluster config manages the %d nodes that it matches", v.Matched)
	}
	was := meta.FindStatusCondition(v.object.Status.Conditions, v2alpha1.ConditionReady)
	if v.invalid != nil && (was == nil || was.Reason != reasonInvalid) {
		s.events.Eventf(regarding, nil, corev1.EventTypeWarning, reasonInvalid, "Validate", "%s", shorten(v.invalid.Error(), maxEventLength))
	}
}
