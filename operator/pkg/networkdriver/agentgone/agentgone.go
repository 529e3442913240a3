// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package agentgone sets a node config's Ready condition to Unknown when the node has no running agent. An agent that
// exits cleanly reports its exit itself. An agent that was killed or never started, or whose node failed, cannot.
package agentgone

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
)

const (
	// gracePeriod is how long an agent's pod must be missing or not ready before its status counts as stale. An upgrade
	// takes less time.
	gracePeriod = time.Minute
	// The operator sets the Ready reason reasonAgentGone. An exiting agent sets reasonAgentStopped.
	reasonAgentGone, reasonAgentStopped = "AgentGone", "AgentStopped"
	// nodeField is the cache index of pods by node name.
	nodeField = "spec.nodeName"
)

// StripPod is a cache transform that keeps only the pod fields that this package reads.
func StripPod(obj any) (any, error) {
	pod, ok := obj.(*corev1.Pod)
	if !ok {
		return obj, nil
	}
	stripped := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID, ResourceVersion: pod.ResourceVersion, Labels: pod.Labels},
		Spec:       corev1.PodSpec{NodeName: targetNode(pod)},
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady {
			stripped.Status.Conditions = append(stripped.Status.Conditions, c)
		}
	}
	return stripped, nil
}

// targetNode also knows the node of a DaemonSet's pod that cannot be scheduled, which its affinity names.
func targetNode(pod *corev1.Pod) string {
	affinity := pod.Spec.Affinity
	if pod.Spec.NodeName != "" || affinity == nil || affinity.NodeAffinity == nil ||
		affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		return pod.Spec.NodeName
	}
	for _, term := range affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
		for _, field := range term.MatchFields {
			if field.Key == metav1.ObjectNameField && field.Operator == corev1.NodeSelectorOpIn && len(field.Values) == 1 {
				return field.Values[0]
			}
		}
	}
	return ""
}

// Add adds the controller to the manager. The cache must contain the agents' pods and no other pods.
func Add(ctx context.Context, mgr manager.Manager, pods cache.Cache, log *slog.Logger) error {
	nodeName := func(o client.Object) []string { return []string{o.(*corev1.Pod).Spec.NodeName} }
	if err := pods.IndexField(ctx, &corev1.Pod{}, nodeField, nodeName); err != nil {
		return fmt.Errorf("index pods by node: %w", err)
	}
	nodeOf := func(_ context.Context, pod *corev1.Pod) []reconcile.Request {
		return []reconcile.Request{{NamespacedName: types.NamespacedName{Name: pod.Spec.NodeName}}}
	}
	return builder.ControllerManagedBy(mgr).Named("agents").
		For(&nodeconfigs.NodeConfig{}).
		WatchesRawSource(source.Kind(pods, &corev1.Pod{}, handler.TypedEnqueueRequestsFromMapFunc(nodeOf))).
		Complete(newReconciler(log, mgr.GetClient(), pods, time.Now))
}

type reconciler struct {
	log    *slog.Logger
	client client.Client
	pods   client.Reader
	now    func() time.Time

	mu sync.Mutex // guards since
	// since maps a node to the start of its current grace period.
	since map[string]time.Time
}

func newReconciler(log *slog.Logger, c client.Client, pods client.Reader, now func() time.Time) *reconciler {
	return &reconciler{log: log, client: c, pods: pods, now: now, since: map[string]time.Time{}}
}

// Reconcile implements [reconcile.Reconciler]. The request names a node and thus its node config.
func (r *reconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	node := request.Name
	config := &nodeconfigs.NodeConfig{}
	conditions := &config.Status.Conditions
	if err := r.client.Get(ctx, request.NamespacedName, config); err != nil {
		r.forget(node)
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	pods := &corev1.PodList{}
	if err := r.pods.List(ctx, pods, client.MatchingFields{nodeField: node}); err != nil {
		return reconcile.Result{}, fmt.Errorf("list the agent's pods on node %s: %w", node, err)
	}
	ready := meta.FindStatusCondition(*conditions, v2alpha1.ConditionReady)
	// Keep any other Ready=False reason. The agent reported a real problem, which also makes its pod not ready.
	if isReady(pods.Items) ||
		(ready != nil && ready.Status != metav1.ConditionTrue && ready.Reason != reasonAgentStopped) {
		r.forget(node)
		return reconcile.Result{}, nil
	}
	if wait := r.wait(node); wait > 0 {
		return reconcile.Result{RequeueAfter: wait}, nil
	}
	before := config.DeepCopyObject().(client.Object)
	meta.SetStatusCondition(conditions, metav1.Condition{
		Type: v2alpha1.ConditionReady, Status: metav1.ConditionUnknown, Reason: reasonAgentGone,
		ObservedGeneration: ptr.Deref(ready, metav1.Condition{}).ObservedGeneration,
		Message: fmt.Sprintf("no agent pod on the node has been ready for %v; the rest of this status may be out of "+
			"date", gracePeriod),
	})
	if err := r.client.Status().Patch(ctx, config, client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{})); err != nil {
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	r.log.Warn("The node has no ready agent; marked its node config as not ready", "node", node, "podsOnNode",
		len(pods.Items))
	r.forget(node) // If the agent is alive after all, it resets Ready and gets a new grace period.
	return reconcile.Result{}, nil
}

func isReady(pods []corev1.Pod) bool {
	for _, pod := range pods {
		for _, c := range pod.Status.Conditions {
			if c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue {
				return true
			}
		}
	}
	return false
}

// wait returns the rest of the node's grace period, which it starts if necessary.
func (r *reconciler) wait(node string) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.since[node].IsZero() {
		r.since[node] = r.now()
	}
	return gracePeriod - r.now().Sub(r.since[node])
}

func (r *reconciler) forget(node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.since, node)
}
