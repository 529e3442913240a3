// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ranges

import (
	"context"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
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
	serviceCIDRs := untyped.Resource(networkingv1.SchemeGroupVersion.WithResource("servicecidrs"))
	ciliumNodes := untyped.Resource(v2alpha1.CiliumNodeGroupVersion.WithResource("ciliumnodes"))
	endpoints := untyped.Resource(discoveryv1.SchemeGroupVersion.WithResource("endpointslices"))
	f.services = newOptionalWatch(p.Logger, serviceCIDRs, fields.Everything(), ofServiceCIDR)
	f.ciliumNodes = newOptionalWatch(p.Logger, ciliumNodes, fields.Everything(), clusterranges.OfCiliumNode)
	f.apiServers = newOptionalWatch(p.Logger, endpoints.Namespace(metav1.NamespaceDefault),
		fields.OneTermEqualSelector(metav1.ObjectNameField, "kubernetes"), ofEndpointSlice)
	f.ciliumConfig = newOptionalWatch(p.Logger, untyped.Resource(corev1.SchemeGroupVersion.WithResource("configmaps")),
		fields.OneTermEqualSelector(metav1.ObjectNameField, clusterranges.CiliumConfigMap), f.ofCiliumConfig)
	f.calicoPools = newOptionalWatch(p.Logger, untyped.Resource(clusterranges.CalicoResource("ippools")),
		fields.Everything(), clusterranges.OfCalicoPool)
	f.calicoBlocks = newOptionalWatch(p.Logger, untyped.Resource(clusterranges.CalicoResource("blockaffinities")),
		fields.Everything(), clusterranges.OfBlockAffinity)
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
		WatchesRawSource(f.services).WatchesRawSource(f.ciliumNodes).WatchesRawSource(f.apiServers).
		WatchesRawSource(f.ciliumConfig).WatchesRawSource(f.calicoPools).WatchesRawSource(f.calicoBlocks).
		WatchesRawSource(ofBalancers).WatchesRawSource(p.Allocations(f.requestForAllocation)).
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
func whenChanged[T client.Object](fieldsOf func(T) any) builder.Predicates {
	return builder.WithPredicates(predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool {
		return !equality.Semantic.DeepEqual(fieldsOf(e.ObjectOld.(T)), fieldsOf(e.ObjectNew.(T)))
	}})
}

// ofCiliumConfig trusts only two namespaces, because a tenant can give a ConfigMap any name.
func (f *Finder) ofCiliumConfig(config *unstructured.Unstructured) []clusterranges.CiliumMode {
	mode := clusterranges.OfCiliumConfig(config)
	isTrusted := config.GetNamespace() == metav1.NamespaceSystem || config.GetNamespace() == f.Namespace
	if !isTrusted || mode == (clusterranges.CiliumMode{}) {
		return nil
	}
	return []clusterranges.CiliumMode{mode}
}

func ofServiceCIDR(object *unstructured.Unstructured) []netip.Prefix {
	cidrs, _, _ := unstructured.NestedStringSlice(object.Object, "spec", "cidrs")
	return clusterranges.ParsePrefixes(cidrs)
}

func ofEndpointSlice(object *unstructured.Unstructured) (addresses []netip.Prefix) {
	endpoints, _, _ := unstructured.NestedSlice(object.Object, "endpoints")
	for _, endpoint := range endpoints {
		content, _ := endpoint.(map[string]any)
		texts, _, _ := unstructured.NestedStringSlice(content, "addresses")
		for _, text := range texts {
			if addr, err := netip.ParseAddr(text); err == nil {
				addresses = append(addresses, netip.PrefixFrom(addr, addr.BitLen()))
			}
		}
	}
	return addresses
}
