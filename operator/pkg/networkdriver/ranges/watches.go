// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ranges

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/logging"
)

type queue = workqueue.TypedRateLimitingInterface[reconcile.Request]

// wholeCluster is the name of the finder's only request.
const wholeCluster = "cluster"

func findSoon(q queue) {
	q.AddAfter(reconcile.Request{NamespacedName: client.ObjectKey{Name: wholeCluster}}, settleDelay)
}

// Add adds a finder to the manager, with the controller that writes the agents' lists.
func Add(mgr manager.Manager, p Params) (*Finder, error) {
	api, err := kubernetes.NewForConfig(mgr.GetConfig())
	if err != nil {
		return nil, err
	}
	untyped, err := dynamic.NewForConfig(mgr.GetConfig())
	if err != nil {
		return nil, err
	}
	f := &Finder{Params: p, client: mgr.GetClient(), api: api}
	f.services = newOptionalWatch(p.Logger, untyped, networkingv1.SchemeGroupVersion.WithResource("servicecidrs"),
		ofServiceCIDR)
	f.ciliumNodes = newOptionalWatch(p.Logger, untyped, v2alpha1.CiliumNodeGroupVersion.WithResource("ciliumnodes"),
		clusterranges.OfCiliumNode)
	soon := handler.Funcs{
		CreateFunc: func(_ context.Context, _ event.CreateEvent, q queue) { findSoon(q) },
		UpdateFunc: func(_ context.Context, _ event.UpdateEvent, q queue) { findSoon(q) },
		DeleteFunc: func(_ context.Context, _ event.DeleteEvent, q queue) { findSoon(q) },
	}
	ofBalancers := source.Func(panics.Guard(func(ctx context.Context, q queue) error {
		go panics.Guard(func() { p.Balancers.OnChange(ctx, func() { findSoon(q) }) })()
		return nil
	}))
	err = builder.ControllerManagedBy(mgr).Named("cluster-ranges").
		Watches(&corev1.Node{}, soon, whenChanged(nodeFields)).
		Watches(&nodeconfigs.NodeConfig{}, soon, whenChanged(reportedFields)).
		Watches(&network{}, soon, builder.WithPredicates(predicate.GenerationChangedPredicate{})).
		WatchesRawSource(f.services).WatchesRawSource(f.ciliumNodes).WatchesRawSource(ofBalancers).
		WatchesRawSource(p.Allocations(f.requestForAllocation)).
		Complete(f)
	if err != nil {
		return nil, err
	}
	return f, addAnnouncer(mgr, f)
}

func (f *Finder) requestForAllocation() string {
	if f.hasCandidates.Load() {
		return wholeCluster
	}
	return ""
}

func nodeFields(node *corev1.Node) any { return []any{node.Spec.PodCIDRs, node.Status.Addresses} }

func reportedFields(config *nodeconfigs.NodeConfig) any { return config.Status.Routing }

// whenChanged skips the updates that leave some fields as they are.
func whenChanged[T client.Object](fields func(T) any) builder.Predicates {
	return builder.WithPredicates(predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool {
		return !equality.Semantic.DeepEqual(fields(e.ObjectOld.(T)), fields(e.ObjectNew.(T)))
	}})
}

func ofServiceCIDR(object *unstructured.Unstructured) []netip.Prefix {
	cidrs, _, _ := unstructured.NestedStringSlice(object.Object, "spec", "cidrs")
	return clusterranges.ParsePrefixes(cidrs)
}

// holder is what the finder keeps of an object with ranges.
type holder struct {
	metav1.ObjectMeta
	ranges []netip.Prefix
}

// optionalWatch follows a resource outside the manager's cache, which would stop if the operator may not list it.
type optionalWatch struct {
	informer cache.SharedIndexInformer
	// isRefused is true once the API server has said that the resource is forbidden or missing.
	isRefused atomic.Bool
}

func newOptionalWatch(log *slog.Logger, api dynamic.Interface, resource schema.GroupVersionResource,
	rangesOf func(*unstructured.Unstructured) []netip.Prefix,
) *optionalWatch {
	objects := api.Resource(resource)
	list := func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return objects.List(ctx, options)
	}
	w := &optionalWatch{informer: cache.NewSharedIndexInformer(
		&cache.ListWatch{ListWithContextFunc: list, WatchFuncWithContext: objects.Watch},
		&unstructured.Unstructured{}, 0, nil)}
	// Both setters fail only after the informer has started.
	_ = w.informer.SetTransform(func(object any) (any, error) {
		u, ok := object.(*unstructured.Unstructured)
		if !ok {
			return object, nil
		}
		return &holder{metav1.ObjectMeta{Name: u.GetName(), ResourceVersion: u.GetResourceVersion()}, rangesOf(u)}, nil
	})
	var logged logging.Problems[metav1.StatusReason]
	_ = w.informer.SetWatchErrorHandlerWithContext(func(ctx context.Context, _ *cache.Reflector, err error) {
		if apierrors.IsForbidden(err) || apierrors.IsNotFound(err) {
			w.isRefused.Store(true)
			log.Log(ctx, logged.Level(apierrors.ReasonForError(err), slog.LevelWarn),
				"Cannot read some of the cluster's ranges; apply the operator's present ClusterRole", "error", err)
		}
	})
	return w
}

// Start implements [source.Source].
func (w *optionalWatch) Start(ctx context.Context, q queue) error {
	changed := panics.Guard(func(any) { findSoon(q) })
	_, err := w.informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: changed, DeleteFunc: changed,
		UpdateFunc: panics.Guard(func(before, after any) {
			if !slices.Equal(before.(*holder).ranges, after.(*holder).ranges) {
				findSoon(q)
			}
		}),
	})
	go panics.Guard(func() { w.informer.RunWithContext(ctx) })()
	return err
}

func (w *optionalWatch) hasAnswered() bool { return w.informer.HasSynced() || w.isRefused.Load() }

func (w *optionalWatch) list() (holders []*holder) {
	for _, object := range w.informer.GetStore().List() {
		holders = append(holders, object.(*holder))
	}
	return holders
}
