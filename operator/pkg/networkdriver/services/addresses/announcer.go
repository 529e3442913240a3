// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package addresses

import (
	"context"
	"slices"
	"strings"

	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
)

// byNode indexes the objects by the nodes whose agents must follow them.
const byNode = "node"

// announcer keeps [serviceaddress.NodeAnnotation] of each NodeConfig.
type announcer struct{ client client.Client }

func addAnnouncer(ctx context.Context, mgr manager.Manager) error {
	if err := mgr.GetFieldIndexer().IndexField(ctx, &address{}, byNode, nodesOf); err != nil {
		return err
	}
	// It gets a changed object in its former version too.
	affected := func(_ context.Context, object client.Object) (requests []reconcile.Request) {
		for _, node := range nodesOf(object) {
			requests = append(requests, reconcile.Request{NamespacedName: client.ObjectKey{Name: node}})
		}
		return requests
	}
	return builder.ControllerManagedBy(mgr).Named("service-addresses").
		For(&nodeconfigs.NodeConfig{}, builder.WithPredicates(predicate.AnnotationChangedPredicate{})).
		Watches(&address{}, handler.EnqueueRequestsFromMapFunc(affected)).
		Complete(announcer{mgr.GetClient()})
}

func nodesOf(object client.Object) []string { return serviceaddress.Nodes(object.(*address).Status) }

// Reconcile implements [reconcile.Reconciler]. The request names a node.
func (r announcer) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	config := &nodeconfigs.NodeConfig{}
	if err := r.client.Get(ctx, request.NamespacedName, config); err != nil {
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	list := &v2alpha1.CiliumNetworkDriverAddressList{}
	if err := r.client.List(ctx, list, client.MatchingFields{byNode: request.Name}, client.UnsafeDisableDeepCopy); err != nil {
		return reconcile.Result{}, err
	}
	var names []string
	for i := range list.Items {
		names = append(names, list.Items[i].Name)
	}
	slices.Sort(names)
	value := strings.Join(names, " ")
	if value == config.Annotations[serviceaddress.NodeAnnotation] {
		return reconcile.Result{}, nil
	}
	return reconcile.Result{}, nodeconfigs.Annotate(ctx, r.client, config, serviceaddress.NodeAnnotation, value)
}
