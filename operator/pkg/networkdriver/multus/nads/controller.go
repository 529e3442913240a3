// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package nads converts NetworkAttachmentDefinitions (NADs) continuously, as kubectl ndev convert does once.
//
// A NAD gets a ResourceClaimTemplate of the same name, and usually a network, which NADs with equal settings share. It
// never gets pools or DeviceClasses: it must use a class that the administrator has published for its namespace.
//
// [newPlan] computes all wanted networks and templates from the present objects, and the reconciler applies the
// difference. The past counts only in three ways: a network stays while it has addresses, a NAD that is in effect stays
// in effect when an overlapping one appears, and a refused NAD keeps its previous version.
//
// The operator never deletes a network of the administrator, and never changes which namespaces it selects.
package nads

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

var groupVersion = schema.GroupVersion{Group: "k8s.cni.cncf.io", Version: "v1"}

const kind = "NetworkAttachmentDefinition"

// Settings are the administrator's choices.
type Settings struct {
	// Namespaces selects the namespaces whose NADs count.
	Namespaces labels.Selector
	// Isolation restricts a NAD outside the namespace default to the pods of its own namespace.
	Isolation bool
	// Policies makes the operator's networks list their NADs for MultiNetworkPolicies, if that CRD exists.
	Policies bool
}

// Component returns the controller, which waits until the cluster has the CRD of NADs and lets it list its inputs.
func Component(settings Settings, restConfig *rest.Config) runner.Component {
	return runner.Component{
		Name: "definitions",
		Needs: func(ctx context.Context) error {
			definitions := groupVersion.WithResource("network-attachment-definitions")
			if err := runner.Served(restConfig, definitions)(ctx); err != nil {
				return err
			}
			return runner.Listable(restConfig,
				definitions,
				corev1.SchemeGroupVersion.WithResource("namespaces"),
				resourceapi.SchemeGroupVersion.WithResource("deviceclasses"),
				resourceapi.SchemeGroupVersion.WithResource("resourceclaimtemplates"))(ctx)
		},
		Setup: func(ctx context.Context, mgr manager.Manager) error {
			ofTerm := settings // A new term begins when the CRD is installed.
			if err := runner.Served(restConfig, netpolicy.Resource)(ctx); errors.Is(err, runner.ErrNotServed) {
				ofTerm.Policies = false
			} else if err != nil {
				return err
			}
			return setup(mgr, ofTerm)
		},
	}
}

func setup(shared manager.Manager, settings Settings) error {
	mgr, err := runner.Selecting(shared, cache.Options{
		DefaultTransform: cache.TransformStripManagedFields(),
		ByObject: map[client.Object]cache.ByObject{
			newNAD(): {Transform: runner.StripTenantMetadata},
			&template{}: {
				Label: labels.Set{multus.AttachmentLabel: "true"}.AsSelector(), Transform: runner.StripTenantMetadata,
			},
		},
	})
	if err != nil {
		return err
	}
	r := &reconciler{
		Settings: settings, cache: mgr.GetCache(), nodeConfigs: shared.GetCache(),
		api:    listOnly{mgr.GetAPIReader(), mgr.GetScheme()},
		writer: mgr.GetClient(), dryRunner: client.NewDryRunClient(mgr.GetClient()),
		reporter: reporter{events: mgr.GetEventRecorder("cilium-operator")}, rejected: map[client.ObjectKey]rejection{},
		recentTemplates: recent{}, recentNetworks: recent{}, pausedUntil: map[string]time.Time{},
	}
	pass := handler.EnqueueRequestsFromMapFunc(func(context.Context, client.Object) []reconcile.Request {
		return []reconcile.Request{{}}
	})
	// The status of a network changes with every pod.
	statusChanged := predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool {
		a := e.ObjectOld.(*network)
		b := e.ObjectNew.(*network)
		return a.UID != b.UID || countsAddresses(a) != countsAddresses(b) || isConflicting(a) != isConflicting(b) ||
			refusesClaims(a) != refusesClaims(b)
	}}
	limiter := workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](firstRetry, lastRetry)
	return builder.ControllerManagedBy(mgr).Named("multus-definitions").
		WithOptions(controller.Options{RateLimiter: limiter}).
		Watches(newNAD(), pass).
		Watches(&template{}, pass).
		Watches(&network{}, pass, builder.WithPredicates(predicate.Or[client.Object](statusChanged,
			predicate.GenerationChangedPredicate{}, predicate.AnnotationChangedPredicate{}, predicate.LabelChangedPredicate{}))).
		Watches(&resourceapi.DeviceClass{}, pass).
		Watches(newNamespace(), pass, builder.WithPredicates(predicate.LabelChangedPredicate{})).
		WatchesRawSource(source.Kind[client.Object](shared.GetCache(), &nodeconfigs.NodeConfig{}, pass,
			predicate.GenerationChangedPredicate{})).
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
