// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package classes keeps the DeviceClass and the claim templates of each network that has the field deviceClass.
//
// An object is the network's if it has the network as its owner. The controller changes no other object. Such an object
// serves while it has the content that the controller would write, as after a restore, and is an obstacle otherwise.
package classes

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/workqueue"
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
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/fairqueue"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/poolindex"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	workers = 4
	// retryDelay is the interval at which refused writes are repeated. No event reports that a quota was raised.
	retryDelay = 15 * time.Second
)

type network = v2alpha1.CiliumNetworkDriverNetwork

// Controller has one queue of classes and one of templates. The latter serves networks in turn, so that a network with
// thousands of namespaces delays no other.
type Controller struct {
	networks client.Reader
	pools    *poolindex.Index
	watches  *watches
	ledger   *ledger
	// due has the templates to reconcile, and reported has the networks whose condition has changed. selected gets an
	// event after each class.
	due, reported, selected chan event.GenericEvent
}

// Add adds the controller to a manager.
func Add(mgr manager.Manager) (*Controller, error) {
	c := &Controller{
		networks: mgr.GetClient(), ledger: &ledger{byNetwork: map[string]*progress{}},
		due: make(chan event.GenericEvent), reported: make(chan event.GenericEvent), selected: make(chan event.GenericEvent),
	}
	b := builder.ControllerManagedBy(mgr).Named("network-classes").
		For(&network{}, builder.WithPredicates(predicate.Funcs{UpdateFunc: concernsClass})).
		WithOptions(controller.Options{MaxConcurrentReconciles: workers})
	var err error
	c.pools, err = poolindex.Watch(mgr, b)
	if err != nil {
		return nil, err
	}
	classes, err := b.Build(reconcile.Func(c.reconcileClass))
	if err != nil {
		return nil, err
	}
	inTurn := func(_ string, limiter workqueue.TypedRateLimiter[reconcile.Request]) queue {
		return fairqueue.New(limiter, func(r reconcile.Request) string { return r.Name })
	}
	templates, err := builder.ControllerManagedBy(mgr).Named("network-templates").
		WatchesRawSource(source.Channel(c.due, &handler.EnqueueRequestForObject{})).
		WithOptions(controller.Options{MaxConcurrentReconciles: workers, NewQueue: inTurn}).
		Build(reconcile.Func(c.reconcileTemplate))
	if err != nil {
		return nil, err
	}
	err = builder.ControllerManagedBy(mgr).Named("network-selectors").
		WatchesRawSource(source.Channel(c.selected, &handler.EnqueueRequestForObject{})).
		Complete(reconcile.Func(c.reconcileSelectors))
	if err != nil {
		return nil, err
	}
	c.watches, err = newWatches(mgr, c.ledger, classes, templates)
	return c, err
}

func concernsClass(e event.UpdateEvent) bool {
	before := e.ObjectOld.(*network)
	now := e.ObjectNew.(*network)
	return before.Generation != now.Generation || before.UID != now.UID || awaitsStatus(before) != awaitsStatus(now)
}

// awaitsStatus reports whether a new network's class must wait. Its pods would not yet skip the addresses of
// LoadBalancer Services, which the status lists. The CRD's default for the observed generation is -1.
func awaitsStatus(n *network) bool {
	return n.Spec.DeviceClass != nil && n.Status.ObservedGeneration < 1
}

// Reported is the source of the networks whose condition has changed.
func (c *Controller) Reported() source.Source {
	return source.Channel(c.reported, &handler.EnqueueRequestForObject{})
}

// SetCondition sets or removes the condition ClassReady.
func (c *Controller) SetCondition(n *network) {
	const kind = v2alpha1.ConditionNetworkClassReady
	if n.Spec.DeviceClass == nil {
		meta.RemoveStatusCondition(&n.Status.Conditions, kind)
		return
	}
	condition, known := c.ledger.current(n).condition()
	if !known {
		if old := meta.FindStatusCondition(n.Status.Conditions, kind); old != nil && old.ObservedGeneration == n.Generation {
			return
		}
		condition.Status = metav1.ConditionUnknown
		condition.Reason = reasonPending
		condition.Message = "The operator is writing the class and the claim templates"
	}
	condition.Type = kind
	condition.ObservedGeneration = n.Generation
	condition.Message = problem.Truncate(condition.Message, 2*v2alpha1.MaxReasonLength)
	meta.SetStatusCondition(&n.Status.Conditions, condition)
}

// managed returns a network, which has only a name if it does not exist. It returns nil if its objects must stay.
func (c *Controller) managed(ctx context.Context, name string) (*network, error) {
	n := &network{ObjectMeta: metav1.ObjectMeta{Name: name}}
	if err := c.networks.Get(ctx, client.ObjectKey{Name: name}, n); client.IgnoreNotFound(err) != nil {
		return nil, err
	}
	// The garbage collector deletes or orphans the objects of a terminating network.
	if n.DeletionTimestamp != nil {
		return nil, nil
	}
	return n, nil
}

func (c *Controller) ownerFor(n *network) owner {
	return owner{c.watches.client, c.watches.mgr.GetAPIReader(), n}
}

// reconcileClass reconciles the class of the network that the request names.
func (c *Controller) reconcileClass(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	n, err := c.managed(ctx, request.Name)
	if n == nil || awaitsStatus(n) {
		return reconcile.Result{}, err
	}
	var access *blueprint.Access
	if n.Spec.DeviceClass != nil {
		access = new(blueprint.AccessOf(n, c.pools.Driver(&n.Spec)))
	}
	var p *progress
	class := classState{err: c.watches.start(ctx)}
	if class.err != nil {
		p = c.ledger.start(n.Name, goalOf(n, access, class))
	} else {
		class = c.ownerFor(n).keepClass(ctx, access)
		if isStale(class.err) {
			return retryAfter(ctx, class.err), nil
		}
		p, err = c.pursue(ctx, n.Name, goalOf(n, access, class))
		if err != nil {
			return reconcile.Result{}, err
		}
	}
	if c.watches.hasStarted() {
		send(ctx, c.selected, client.ObjectKey{Name: blueprint.SelectorsName})
	}
	if access != nil && p.setClass(class.condition(n, c.pools.VFPools(&n.Spec))) {
		send(ctx, c.reported, request.NamespacedName)
	}
	return retryAfter(ctx, class.err), nil
}

// retryAfter returns when to repeat a write that has ended with err.
func retryAfter(ctx context.Context, err error) reconcile.Result {
	switch {
	case isStale(err):
		return reconcile.Result{RequeueAfter: batchDelay}
	case isRefusal(err):
		log.FromContext(ctx).Info("Cannot write a network's class or template, retrying", "cause", err)
		return reconcile.Result{RequeueAfter: retryDelay}
	}
	return reconcile.Result{}
}
