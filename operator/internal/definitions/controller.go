// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package definitions converts NetworkAttachmentDefinitions (NADs) continuously, as kubectl ndev convert does once.
//
// A NAD gets a ResourceClaimTemplate of the same name, and usually a network, which NADs with equal settings share. It
// never gets pools or DeviceClasses: it must use a class that the administrator has published for its namespace. The
// output of kubectl ndev convert stays as it is until its NAD changes, because that command had more input.
package definitions

import (
	"context"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/multus"
	"github.com/cilium/networkdriver/operator/internal/runner"
)

var groupVersion = schema.GroupVersion{Group: "k8s.cni.cncf.io", Version: "v1"}

const kind = "NetworkAttachmentDefinition"

// Settings are the administrator's choices.
type Settings struct {
	// Namespaces selects the namespaces whose NADs count.
	Namespaces labels.Selector
	// Isolation restricts a NAD outside the namespace default to the pods of its own namespace.
	Isolation bool
}

// Component returns the controller, which waits until the cluster has the CRD of NADs.
func Component(settings Settings, restConfig *rest.Config, options controller.Options) runner.Component {
	options.MaxConcurrentReconciles = 1 // NADs share networks.
	return runner.Component{
		Name:  "definitions",
		Needs: runner.Served(restConfig, groupVersion.WithResource("network-attachment-definitions")),
		Setup: func(_ context.Context, mgr manager.Manager) error { return setup(mgr, settings, options) },
	}
}

func setup(shared manager.Manager, settings Settings, options controller.Options) error {
	mgr, err := runner.Selecting(shared, cache.Options{
		DefaultTransform: cache.TransformStripManagedFields(),
		ByObject: map[client.Object]cache.ByObject{
			&resourceapi.ResourceClaimTemplate{}: {Label: labels.Set{multus.AttachmentLabel: "true"}.AsSelector()},
		},
	})
	if err != nil {
		return err
	}
	r := &reconciler{
		Settings: settings, cache: mgr.GetCache(), nodeConfigs: shared.GetCache(), api: mgr.GetAPIReader(),
		writer: mgr.GetClient(), events: mgr.GetEventRecorder("cilium-operator"),
	}
	in := func(namespace func(client.Object) string) handler.EventHandler {
		return handler.EnqueueRequestsFromMapFunc(func(ctx context.Context, o client.Object) (all []reconcile.Request) {
			nads := &unstructured.UnstructuredList{}
			nads.SetGroupVersionKind(groupVersion.WithKind(kind + "List"))
			err := r.cache.List(ctx, nads, client.InNamespace(namespace(o)), client.UnsafeDisableDeepCopy)
			if err != nil {
				mgr.GetLogger().Error(err, "Cannot list NetworkAttachmentDefinitions")
			}
			for i := range nads.Items {
				all = append(all, reconcile.Request{NamespacedName: client.ObjectKeyFromObject(&nads.Items[i])})
			}
			return all
		})
	}
	users := handler.EnqueueRequestsFromMapFunc(func(_ context.Context, n client.Object) (all []reconcile.Request) {
		for _, user := range usersOf(n) {
			all = append(all, reconcile.Request{NamespacedName: user})
		}
		return all
	})
	return builder.ControllerManagedBy(mgr).Named("multus-definitions").WithOptions(options).
		For(newNAD()).
		Watches(&resourceapi.ResourceClaimTemplate{}, &handler.EnqueueRequestForObject{}).
		Watches(&v2alpha1.CiliumNetworkDriverNetwork{}, users, builder.WithPredicates(predicate.Or[client.Object](
			predicate.GenerationChangedPredicate{}, predicate.AnnotationChangedPredicate{}))).
		Watches(&resourceapi.DeviceClass{}, in(func(client.Object) string { return metav1.NamespaceAll })).
		Watches(newNamespace(), in(client.Object.GetName), builder.WithPredicates(predicate.LabelChangedPredicate{})).
		Complete(r)
}

func newNAD() *unstructured.Unstructured {
	nad := &unstructured.Unstructured{}
	nad.SetGroupVersionKind(groupVersion.WithKind(kind))
	return nad
}

func newNamespace() *metav1.PartialObjectMetadata {
	return &metav1.PartialObjectMetadata{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Namespace"}}
}
