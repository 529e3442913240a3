// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package policies resolves the selectors of MultiNetworkPolicies to addresses, and reports policies that have no
// effect. The agents read the policies themselves, so isolation, ports and ipBlock work without the operator.
package policies

import (
	"context"
	"log/slog"
	"maps"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/spf13/pflag"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/claimcache"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
)

// batchDelay is how long changes are collected for one pass.
const batchDelay = 100 * time.Millisecond

// Cell maintains the peer sets.
var Cell = cell.Module(
	"network-driver-policies",
	"Resolves the selectors of MultiNetworkPolicies",

	cell.Config(Config{NetworkDriverPolicies: true}),
	cell.Invoke(register),
)

// Config holds the cell's flags.
type Config struct {
	NetworkDriverPolicies bool
}

// Flags implements [cell.Flagger].
func (c Config) Flags(flags *pflag.FlagSet) {
	flags.Bool("network-driver-policies", c.NetworkDriverPolicies,
		"Resolve the selectors of MultiNetworkPolicies for the agents, once their CRD exists")
}

type params struct {
	cell.In

	Config      Config
	Operator    config.Config
	Logger      *slog.Logger
	RESTConfig  *rest.Config
	Controllers *runner.Manager
}

func register(p params) {
	if p.Operator.Enabled() && p.Config.NetworkDriverPolicies {
		p.Controllers.Add(runner.Component{
			Name: "policies", Needs: p.needs, IsOptional: true, Setup: p.setup, Claims: claimcache.Devices,
			Cache: map[client.Object]cache.ByObject{
				&corev1.Pod{}: {Transform: stripPod}, &peerSet{}: {Transform: packPeerSet},
				newPolicy(): {Transform: stripPolicy}, &corev1.Namespace{}: {Transform: runner.StripTenantMetadata},
			},
		})
	}
}

func (p params) needs(ctx context.Context) error {
	if err := runner.Served(p.RESTConfig, netpolicy.Resource)(ctx); err != nil {
		return err
	}
	return runner.Listable(p.RESTConfig,
		netpolicy.Resource,
		v2alpha1.SchemeGroupVersion.WithResource("ciliumnetworkdriverpeersets"),
		corev1.SchemeGroupVersion.WithResource("namespaces"),
		corev1.SchemeGroupVersion.WithResource("pods"),
		resourceapi.SchemeGroupVersion.WithResource("resourceclaims"))(ctx)
}

func (p params) setup(_ context.Context, mgr manager.Manager) error {
	type queue = workqueue.TypedRateLimitingInterface[reconcile.Request]
	later := func(q queue) { q.AddAfter(reconcile.Request{}, batchDelay) }
	pass := handler.Funcs{
		CreateFunc: func(_ context.Context, _ event.CreateEvent, q queue) { later(q) },
		UpdateFunc: func(_ context.Context, _ event.UpdateEvent, q queue) { later(q) },
		DeleteFunc: func(_ context.Context, _ event.DeleteEvent, q queue) { later(q) },
	}
	relevant := &relevance{}
	withClaims := predicate.NewPredicateFuncs(func(o client.Object) bool {
		return hasClaims(o.(*corev1.Pod)) && relevant.hasPodsOf(o.GetNamespace())
	})
	matters := func(o client.Object) bool { return relevant.hasClaim(o.(*resourceapi.ResourceClaim)) }
	claimChanged := predicate.NewPredicateFuncs(matters)
	claimChanged.UpdateFunc = func(e event.UpdateEvent) bool { return matters(e.ObjectOld) || matters(e.ObjectNew) }
	podChanged := predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool {
		before := e.ObjectOld.(*corev1.Pod)
		after := e.ObjectNew.(*corev1.Pod)
		return before.UID != after.UID || isMember(before) != isMember(after) || !maps.Equal(before.Labels, after.Labels)
	}}
	networkChanged := predicate.Or[client.Object](predicate.GenerationChangedPredicate{}, predicate.AnnotationChangedPredicate{})
	return builder.ControllerManagedBy(mgr).Named("policies").
		Watches(newPolicy(), pass).
		Watches(&v2alpha1.CiliumNetworkDriverPeerSet{}, pass).
		Watches(&v2alpha1.CiliumNetworkDriverNetwork{}, pass, builder.WithPredicates(networkChanged)).
		Watches(&v2alpha1.CiliumNetworkDriverAddress{}, pass,
			builder.WithPredicates(predicate.Funcs{UpdateFunc: serviceChanged})).
		Watches(&corev1.Namespace{}, pass).
		Watches(&corev1.Pod{}, pass, builder.WithPredicates(withClaims, podChanged)).
		Watches(&resourceapi.ResourceClaim{}, pass, builder.WithPredicates(claimChanged)).
		Complete(&controller{
			log: p.Logger, reader: reader{cache: mgr.GetCache(), relevant: relevant}, writer: writer{client: mgr.GetClient()},
			reporter: reporter{events: mgr.GetEventRecorder("cilium-operator")}, now: time.Now,
		})
}

func newPolicy() *unstructured.Unstructured {
	policy := &unstructured.Unstructured{}
	policy.SetGroupVersionKind(netpolicy.Kind)
	return policy
}

func hasClaims(pod *corev1.Pod) bool {
	return len(pod.Spec.ResourceClaims) > 0 || pod.Status.ExtendedResourceClaimStatus != nil
}

// isMember reports whether a pod can have an address on a network.
func isMember(pod *corev1.Pod) bool {
	return hasClaims(pod) && pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed
}
