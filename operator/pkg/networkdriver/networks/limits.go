// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networks

import (
	"context"

	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/k8s/networks/limits"
)

// limitedField has the value "true" for a network with a bandwidth limit.
const limitedField = "spec.bandwidth"

// limitReconciler announces the bandwidth limits of a node's networks, as package limits describes.
type limitReconciler struct{ client client.Client }

func addLimits(ctx context.Context, mgr manager.Manager) error {
	network, r := &v2alpha1.CiliumNetworkDriverNetwork{}, limitReconciler{mgr.GetClient()}
	if err := mgr.GetFieldIndexer().IndexField(ctx, network, limitedField, limited); err != nil {
		return err
	}
	return builder.ControllerManagedBy(mgr).Named("bandwidth-limits").For(&nodeconfigs.NodeConfig{}).
		Watches(network, handler.EnqueueRequestsFromMapFunc(r.affected),
			builder.WithPredicates(predicate.GenerationChangedPredicate{})).
		Complete(r)
}

func limited(network client.Object) []string {
	if network.(*v2alpha1.CiliumNetworkDriverNetwork).Spec.Bandwidth == nil {
		return nil
	}
	return []string{"true"}
}

// affected gets a changed network in its former version too.
func (r limitReconciler) affected(ctx context.Context, network client.Object) (requests []reconcile.Request) {
	configs := &nodeconfigs.List{}
	if limited(network) != nil {
		_ = r.client.List(ctx, configs, client.UnsafeDisableDeepCopy) // The cache fails only when the term ends.
	}
	for i := range configs.Items {
		requests = append(requests, reconcile.Request{NamespacedName: client.ObjectKeyFromObject(&configs.Items[i])})
	}
	return requests
}

// Reconcile implements [reconcile.Reconciler]. The request names a node.
func (r limitReconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	config, networks := &nodeconfigs.NodeConfig{}, &v2alpha1.CiliumNetworkDriverNetworkList{}
	err := r.client.Get(ctx, request.NamespacedName, config)
	if err == nil {
		err = r.client.List(ctx, networks, client.MatchingFields{limitedField: "true"}, client.UnsafeDisableDeepCopy)
	}
	byNetwork := map[string]limits.Rates{}
	for i := range networks.Items {
		n := &networks.Items[i]
		if pool, _ := config.Verdicts.Network(&n.Spec, n.Spec.Wish()); pool != "" {
			egress, ingress := n.Spec.Bandwidth.Rates()
			byNetwork[n.Name] = limits.Rates{Egress: egress, Ingress: ingress}
		}
	}
	if value := limits.Format(byNetwork); err == nil && value != config.Annotations[limits.Annotation] {
		err = annotate(ctx, r.client, config, limits.Annotation, value)
	}
	return reconcile.Result{}, client.IgnoreNotFound(err)
}
