// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ranges

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
)

func addAnnouncer(mgr manager.Manager, f *Finder) error {
	fields := func(config *nodeconfigs.NodeConfig) any {
		return []any{config.UID, config.Status.Routing, config.Annotations[clusterranges.Annotation]}
	}
	return builder.ControllerManagedBy(mgr).Named("cluster-range-lists").
		For(&nodeconfigs.NodeConfig{}, whenChanged(fields)).
		WatchesRawSource(f.allOn(&f.listsChanged, &nodeconfigs.List{})).
		Complete(reconcile.Func(f.announce))
}

// announce writes the list of the node that the request names.
func (f *Finder) announce(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	v := f.current.Load()
	config := &nodeconfigs.NodeConfig{}
	if err := f.client.Get(ctx, request.NamespacedName, config); err != nil || v == nil {
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	list := v.listFor(config).Format()
	if list == config.Annotations[clusterranges.Annotation] {
		return reconcile.Result{}, nil
	}
	return reconcile.Result{}, nodeconfigs.Annotate(ctx, f.client, config, clusterranges.Annotation, list)
}

// Changes returns the event source of the networks for which [Finder.Report] may have a new result.
func (f *Finder) Changes() source.Source {
	return f.allOn(&f.reportsChanged, &v2alpha1.CiliumNetworkDriverNetworkList{})
}

// allOn returns an event source that enqueues all objects of a kind after each signal.
func (f *Finder) allOn(signal *concurrency.Signal, kind client.ObjectList) source.Source {
	enqueueAll := func(ctx context.Context, q queue) {
		list := kind.DeepCopyObject().(client.ObjectList)
		_ = f.client.List(ctx, list, client.UnsafeDisableDeepCopy) // The cache fails only when the term ends.
		_ = meta.EachListItem(list, func(object runtime.Object) error {
			q.Add(reconcile.Request{NamespacedName: client.ObjectKeyFromObject(object.(client.Object))})
			return nil
		})
	}
	return source.Func(panics.Guard(func(ctx context.Context, q queue) error {
		changed := signal.Changed()
		go panics.Guard(func() {
			for concurrency.Wait(ctx, changed) {
				changed = signal.Changed()
				enqueueAll(ctx, q)
			}
		})()
		return nil
	}))
}
