// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package classes keeps the DeviceClass and the claim templates of each network that has the field deviceClass.
//
// An object is the network's if it has the network as its owner. The controller changes no other object, and reports it
// as an obstacle instead.
package classes

import (
	"context"
	"errors"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/crdschema"
	"github.com/cilium/networkdriver/operator/internal/poolindex"
)

const (
	// workers keeps a network with thousands of namespaces from delaying the others.
	workers = 4
	// retryDelay is the interval at which refused writes are repeated. No event reports that a quota was raised.
	retryDelay = 15 * time.Second
)

type network = v2alpha1.CiliumNetworkDriverNetwork

// Controller reconciles one network at a time in each worker.
type Controller struct {
	networks client.Reader
	crds     *crdschema.Guard
	pools    *poolindex.Index
	watches  *watches
	reported chan event.GenericEvent

	mu sync.Mutex // guards reports
	// reports has the result of each network's last complete pass.
	reports map[string]report
}

// Add adds the controller to a manager.
func Add(mgr manager.Manager, crds *crdschema.Guard) (*Controller, error) {
	c := &Controller{
		networks: mgr.GetClient(), crds: crds, reported: make(chan event.GenericEvent), reports: map[string]report{},
	}
	b := builder.ControllerManagedBy(mgr).Named("network-classes").
		For(&network{}, builder.WithPredicates(predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool {
			before, now := e.ObjectOld, e.ObjectNew
			return before.GetGeneration() != now.GetGeneration() || before.GetUID() != now.GetUID()
		}})).
		WithOptions(controller.Options{MaxConcurrentReconciles: workers})
	var err error
	if c.pools, err = poolindex.Watch(mgr, b); err != nil {
		return nil, err
	}
	built, err := b.Build(c)
	if err != nil {
		return nil, err
	}
	c.watches, err = newWatches(mgr, built)
	return c, err
}

// Reported is the source of the networks whose condition has changed.
func (c *Controller) Reported() source.Source {
	return source.Channel(c.reported, &handler.EnqueueRequestForObject{})
}

// SetCondition sets or removes the condition ClassReady.
func (c *Controller) SetCondition(n *network) {
	c.mu.Lock()
	r, found := c.reports[n.Name]
	c.mu.Unlock()
	isCurrent := found && r.uid == n.UID && r.condition.ObservedGeneration == n.Generation
	stored := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionNetworkClassReady)
	switch {
	case n.Spec.DeviceClass == nil:
		meta.RemoveStatusCondition(&n.Status.Conditions, v2alpha1.ConditionNetworkClassReady)
	case isCurrent:
		meta.SetStatusCondition(&n.Status.Conditions, r.condition)
	case stored == nil || stored.ObservedGeneration != n.Generation:
		meta.SetStatusCondition(&n.Status.Conditions, pending(n))
	}
}

// Reconcile implements [reconcile.Reconciler]. The request names a network.
func (c *Controller) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	n := &network{ObjectMeta: metav1.ObjectMeta{Name: request.Name}}
	if err := c.networks.Get(ctx, request.NamespacedName, n); client.IgnoreNotFound(err) != nil {
		return reconcile.Result{}, err
	}
	// The garbage collector deletes or orphans the objects of a terminating network. Under an outdated CRD, the field
	// only seems to be unset.
	if n.DeletionTimestamp != nil || c.crds.Lacks(v2alpha1.NetworkKind, "spec.deviceClass") {
		return reconcile.Result{}, nil
	}
	p := &pass{client: c.watches.client, network: n, driver: c.pools.Driver(&n.Spec)}
	if p.classError = c.watches.start(ctx); p.classError == nil {
		if err := p.run(ctx); err != nil {
			return reconcile.Result{}, err
		}
	} else if n.Spec.DeviceClass == nil && apierrors.IsForbidden(p.classError) {
		return reconcile.Result{}, nil // RBAC rules that predate the field suffice without it.
	}
	if p.isStale {
		return reconcile.Result{RequeueAfter: batchDelay}, nil
	}
	r := p.report()
	c.publish(ctx, n, r)
	isWatched := errors.Is(p.classError, errTaken) || errors.Is(p.classError, errLimitTaken)
	if p.classError != nil && !isWatched || p.hasRefusals {
		log.FromContext(ctx).Info("Cannot write the network's class or templates, retrying", "cause", r.condition.Message)
		return reconcile.Result{RequeueAfter: retryDelay}, nil
	}
	return reconcile.Result{}, nil
}

func (c *Controller) publish(ctx context.Context, n *network, r report) {
	c.mu.Lock()
	isNew := c.reports[n.Name] != r && n.Spec.DeviceClass != nil
	if c.reports[n.Name] = r; n.Spec.DeviceClass == nil {
		delete(c.reports, n.Name)
	}
	c.mu.Unlock()
	if isNew {
		select {
		case c.reported <- event.GenericEvent{Object: n}:
		case <-ctx.Done():
		}
	}
}

func metadataOf(group, kind string) *metav1.PartialObjectMetadata {
	return &metav1.PartialObjectMetadata{TypeMeta: metav1.TypeMeta{APIVersion: group, Kind: kind}}
}

func namespaceMetadata() *metav1.PartialObjectMetadata {
	return metadataOf(corev1.SchemeGroupVersion.String(), "Namespace")
}

func templateMetadata() *metav1.PartialObjectMetadata {
	return metadataOf(resourceapi.SchemeGroupVersion.String(), "ResourceClaimTemplate")
}

func listOf(kind *metav1.PartialObjectMetadata) *metav1.PartialObjectMetadataList {
	return &metav1.PartialObjectMetadataList{
		TypeMeta: metav1.TypeMeta{APIVersion: kind.APIVersion, Kind: kind.Kind + "List"},
	}
}
