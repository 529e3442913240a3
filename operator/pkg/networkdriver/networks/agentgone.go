// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
)

// agentGoneReconciler exports which nodes lack the agent that they should have. A ClusterConfig can also select nodes
// that the agents' DaemonSet excludes. Such a node has no agent pod, and no agent has ever reported from it.
type agentGoneReconciler struct {
	configs client.Reader
	// pods has the agents' pods, with the index by node that package agents adds. It may be nil.
	pods    client.Reader
	metrics *metrics
}

func addAgentGone(mgr manager.Manager, pods cache.Cache, m *metrics) error {
	b := builder.ControllerManagedBy(mgr).Named("agent-gone").For(&nodeconfigs.NodeConfig{})
	if pods != nil {
		nodeOf := func(_ context.Context, pod *corev1.Pod) []reconcile.Request {
			return []reconcile.Request{{NamespacedName: client.ObjectKey{Name: pod.Spec.NodeName}}}
		}
		b.WatchesRawSource(source.Kind(pods, &corev1.Pod{}, handler.TypedEnqueueRequestsFromMapFunc(nodeOf)))
	}
	return b.Complete(agentGoneReconciler{mgr.GetClient(), pods, m})
}

// Reconcile implements [reconcile.Reconciler]. The request names a node.
func (r agentGoneReconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	config := &nodeconfigs.NodeConfig{}
	pods := &corev1.PodList{}
	err := r.configs.Get(ctx, request.NamespacedName, config)
	isGone := err == nil && config.Verdicts.Config.State == serving.Gone
	if isGone && r.pods != nil {
		err = r.pods.List(ctx, pods, client.MatchingFields{"spec.nodeName": request.Name})
	}
	ready := meta.FindStatusCondition(config.Status.Conditions, v2alpha1.ConditionReady)
	hasReported := ready != nil && ready.ObservedGeneration > 0 // The operator keeps the agent's value.
	r.metrics.setAgentGone(request.Name, isGone && (hasReported || len(pods.Items) > 0))
	return reconcile.Result{}, client.IgnoreNotFound(err)
}
