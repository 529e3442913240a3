// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package prefixes

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
)

// Add adds the controller to a manager. Another controller must watch [Controller.Reported].
func Add(mgr manager.Manager, p Params) (*Controller, error) {
	c := &Controller{
		Params: p, client: mgr.GetClient(), unneededSince: map[string]map[string]time.Time{},
		reported: make(chan event.GenericEvent), reports: map[string]Report{},
	}
	controller, err := builder.ControllerManagedBy(mgr).Named("node-prefixes").
		For(&v2alpha1.CiliumNetworkDriverNetwork{}, builder.WithPredicates(predicate.GenerationChangedPredicate{})).
		Build(c)
	c.startWatches = func() error {
		return errors.Join(
			controller.Watch(batched(mgr.GetCache(), &prefixSet{},
				func(a, b *prefixSet) bool { return a.ResourceVersion == b.ResourceVersion }, c.affected)),
			controller.Watch(batched(mgr.GetCache(), &corev1.Node{},
				func(a, b *corev1.Node) bool { return maps.Equal(a.Labels, b.Labels) }, c.affected)),
			controller.Watch(batched(mgr.GetCache(), &nodeconfigs.NodeConfig{},
				func(a, b *nodeconfigs.NodeConfig) bool { return slices.Equal(poolsOf(a), poolsOf(b)) }, c.affected)),
		)
	}
	return c, err
}

// Reported returns an event source that enqueues a network when it has a new report.
func (c *Controller) Reported() source.Source {
	return source.Channel(c.reported, &handler.EnqueueRequestForObject{})
}

// affected returns the networks that depend on a set, a node or a node config.
func (c *Controller) affected(ctx context.Context, object client.Object) (names []string) {
	if set, ok := object.(*prefixSet); ok {
		return []string{set.Spec.Network}
	}
	networks := &v2alpha1.CiliumNetworkDriverNetworkList{}
	if err := c.client.List(ctx, networks, client.UnsafeDisableDeepCopy); err != nil {
		c.Logger.Error("Cannot list networks", "error", err)
	}
	for i := range networks.Items {
		if networks.Items[i].Spec.HasPerNodeSubnets() {
			names = append(names, networks.Items[i].Name)
		}
	}
	return names
}

// batched returns an event source that merges a burst of changes into one reconciliation of each affected network.
func batched[T client.Object](
	objects cache.Cache, kind T, same func(a, b T) bool, affected func(context.Context, client.Object) []string,
) source.Source {
	type queue = workqueue.TypedRateLimitingInterface[reconcile.Request]
	add := func(ctx context.Context, object T, q queue) {
		for _, name := range affected(ctx, object) {
			q.AddAfter(reconcile.Request{NamespacedName: client.ObjectKey{Name: name}}, batchDelay)
		}
	}
	return source.Kind(objects, kind, handler.TypedFuncs[T, reconcile.Request]{
		CreateFunc: func(ctx context.Context, e event.TypedCreateEvent[T], q queue) { add(ctx, e.Object, q) },
		DeleteFunc: func(ctx context.Context, e event.TypedDeleteEvent[T], q queue) { add(ctx, e.Object, q) },
		UpdateFunc: func(ctx context.Context, e event.TypedUpdateEvent[T], q queue) {
			if !same(e.ObjectOld, e.ObjectNew) {
				add(ctx, e.ObjectNew, q)
			}
		},
	})
}
