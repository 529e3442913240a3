// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package addresses is the operator's side of a Service's addresses. It creates their Address objects, writes the
// choice of [serviceaddress.Plan] into the status of the first, and tells the agents which objects to follow. Package
// services watches the Services and their pods, and calls it.
package addresses

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	toolscache "k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
)

type address = v2alpha1.CiliumNetworkDriverAddress

// byService indexes the objects by the namespace and the name of their Service.
const byService = "service"

// recheckInterval is how often a Service is examined while something that no watch of this package reports may help:
// a change of its network, or the end of another holder or of a node.
const recheckInterval = 10 * time.Second

// restoreTime is how long a restored address waits for its Service.
const restoreTime = time.Hour

// Service is an annotated Service. The zero value stands for one that is deleted, or has lost its annotations.
type Service struct {
	// Requested is the value of [serviceaddress.Annotation].
	Requested string
	Network   string
	Selector  labels.Selector
	// Pods returns the pods of the namespace that have devices.
	Pods func() []Pod
}

// Pod is a pod with its devices.
type Pod struct {
	*corev1.Pod
	Devices []claimdevices.Device
}

// Result is what the caller reports on the Service, and when it calls [Controller.Sync] again without a change.
type Result struct {
	// Warning says why the annotation has no effect, with the fix, or is empty.
	Warning string
	// Moves describe what has moved since the last call.
	Moves []string
	// Again may be zero.
	Again time.Time
}

func (r *Result) syncAgain(at time.Time) {
	if r.Again.IsZero() || (!at.IsZero() && at.Before(r.Again)) {
		r.Again = at
	}
}

// Controller keeps the Address objects of Services during one term.
type Controller struct {
	client client.Client
	cache  cache.Cache
	// live reads from the API server.
	live    client.Reader
	metrics *Metrics
	nodes   *nodeTracker
	// creating makes the limit of a namespace exact.
	creating sync.Mutex
}

// Add returns the controller of a term. gracePeriod is how long a node must be gone before it loses an address.
func Add(ctx context.Context, mgr manager.Manager, metrics *Metrics, gracePeriod time.Duration) (*Controller, error) {
	err := mgr.GetFieldIndexer().IndexField(ctx, &address{}, byService, func(o client.Object) []string {
		return []string{serviceOf(o.(*address)).String()}
	})
	if err != nil {
		return nil, err
	}
	return &Controller{
		client: mgr.GetClient(), cache: mgr.GetCache(), live: mgr.GetAPIReader(), metrics: metrics,
		nodes: &nodeTracker{cached: mgr.GetClient(), live: mgr.GetAPIReader(), gracePeriod: gracePeriod},
	}, addAnnouncer(ctx, mgr)
}

func serviceOf(a *address) toolscache.ObjectName {
	return toolscache.NewObjectName(a.Spec.Namespace, a.Spec.Service)
}

// Watch calls changed with the Service of each present object, and of each one that changes later. The metrics hold
// until the context ends.
func (c *Controller) Watch(ctx context.Context, changed func(toolscache.ObjectName)) error {
	informer, err := c.cache.GetInformer(ctx, &address{})
	if err != nil {
		return fmt.Errorf("watch the addresses of Services: %w", err)
	}
	c.metrics.follow(ctx, c.cache)
	notify := func(object any) {
		if missed, ok := object.(toolscache.DeletedFinalStateUnknown); ok {
			object = missed.Obj
		}
		if a := object.(*address); a.Spec.Service != "" {
			changed(serviceOf(a))
		}
	}
	_, err = informer.AddEventHandler(toolscache.ResourceEventHandlerFuncs{
		AddFunc: notify, UpdateFunc: func(_, after any) { notify(after) }, DeleteFunc: notify,
	})
	return err
}

func (c *Controller) objectsOf(ctx context.Context, name toolscache.ObjectName) ([]address, error) {
	list := &v2alpha1.CiliumNetworkDriverAddressList{}
	err := c.client.List(ctx, list, client.MatchingFields{byService: name.String()})
	return list.Items, err
}

// LastTarget returns where the Service's addresses are. The selector is nil if it has none.
func (c *Controller) LastTarget(ctx context.Context, name toolscache.ObjectName,
) (network string, _ labels.Selector, _ error) {
	objects, err := c.objectsOf(ctx, name)
	for _, o := range objects {
		if len(o.Status.Addresses) > 0 {
			selector, err := labels.Parse(o.Status.Selector)
			return o.Spec.Network, selector, err
		}
	}
	return "", nil, err
}

// Sync brings the objects of one Service up to date. The result is valid also after an error.
func (c *Controller) Sync(ctx context.Context, name toolscache.ObjectName, service Service) (r Result, _ error) {
	objects, err := c.objectsOf(ctx, name)
	if err != nil || (len(objects) == 0 && service.Requested == "") {
		return r, err
	}
	var pods []Pod
	if service.Pods != nil {
		pods = service.Pods()
	}

	wanted, err := c.allocate(ctx, name, service, objects)
	if refusal, isRefused := errors.AsType[refusalError](err); isRefused {
		r.Warning = fmt.Sprintf("The annotation %s has no effect: %v", serviceaddress.Annotation, refusal)
		r.syncAgain(time.Now().Add(recheckInterval))
		wanted = inUse(objects, service.Selector, pods)
	} else if err != nil {
		return r, ignoreStale(err)
	}

	for i := range objects {
		object := &objects[i]
		var plan serviceaddress.Service
		if object.Name == wanted.first() && !anyOtherHolder(objects, object) {
			plan = wanted.describe(service.Selector)
		}
		if err := c.plan(ctx, object, plan, service.Selector, pods, &r); err != nil {
			return r, ignoreStale(err)
		}
	}
	if end := endOfRestore(objects); wanted.first() == "" && time.Now().Before(end) {
		r.syncAgain(end)
		return r, nil
	}
	return r, c.release(ctx, objects, wanted)
}

// endOfRestore returns until when objects from a backup wait for their Service and its network, or zero. A backup has no
// status.
func endOfRestore(objects []address) (end time.Time) {
	for _, o := range objects {
		if !equality.Semantic.DeepEqual(o.Status, serviceaddress.Status{}) {
			return time.Time{}
		}
		end = o.CreationTimestamp.Add(restoreTime)
	}
	return end
}

// anyOtherHolder reports whether a former first address still has a holder, which may also have the new one's partner.
func anyOtherHolder(objects []address, first *address) bool {
	return slices.ContainsFunc(objects, func(o address) bool { return o.Name != first.Name && o.Status.Holder.Exists() })
}

// ignoreStale drops the errors after which a change of the cache calls Sync again.
func ignoreStale(err error) error {
	if errors.Is(err, errCacheLags) || apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// plan writes the operator's choice for one object, and leaves the object as the API server has it afterwards.
func (c *Controller) plan(ctx context.Context, object *address, service serviceaddress.Service,
	selector labels.Selector, pods []Pod, r *Result,
) error {
	before := object.Status
	if len(service.Addresses) == 0 && len(before.Addresses) == 0 && !serviceaddress.MayBeInUse(before) {
		return nil // The object only reserves its address.
	}
	service.Now = time.Now()
	unusable := describePods(&service, object, selector, pods)
	var err error
	service.GoneNodes, err = c.nodes.gone(ctx, awaitedNodes(before))
	if err != nil {
		return err
	}
	after, again := serviceaddress.Plan(before, service)
	r.syncAgain(again)
	if len(awaitedNodes(after)) > 0 {
		r.syncAgain(service.Now.Add(recheckInterval))
	}
	if r.Warning == "" {
		r.Warning = warningFor(after, unusable)
	}
	if equality.Semantic.DeepEqual(before, after) {
		return nil
	}
	changed := object.DeepCopy()
	changed.Status = after
	if err := c.client.Status().Update(ctx, changed); err != nil {
		return fmt.Errorf("write the status of %s %s: %w", v2alpha1.AddressKind, object.Name, err)
	}
	*object = *changed
	if before.UnreportedMove != "" {
		c.metrics.countMove(before.UnreportedMove)
		r.Moves = append(r.Moves, serviceaddress.DescribeMove(before))
	}
	return nil
}

// awaitedNodes returns the nodes whose agents have yet to give the addresses up.
func awaitedNodes(s serviceaddress.Status) []string {
	if s.Holder.Exists() && s.LeaveReason != "" {
		return append([]string{s.Holder.Node}, s.FormerNodes...)
	}
	return s.FormerNodes
}

func warningFor(s serviceaddress.Status, unusable string) string {
	switch {
	case s.Obstacle != "":
		return "No pod can take the Service's address: " + s.Obstacle
	case unusable != "":
		return "No selected pod can have the Service's address: " + unusable
	}
	return ""
}

// release deletes the objects that are not wanted, once no pod may answer for an address of the Service's former set.
func (c *Controller) release(ctx context.Context, objects []address, wanted request) error {
	for _, o := range objects {
		isFormerHolder := o.Status.Holder.Exists() && !slices.Equal(o.Status.Addresses, wanted.texts())
		if isFormerHolder || (o.Status.Holder.Exists() && o.Name != wanted.first()) || len(o.Status.FormerNodes) > 0 {
			return nil
		}
	}
	for _, o := range objects {
		if slices.Contains(wanted.names(), o.Name) {
			continue
		}
		err := c.client.Delete(ctx, &o, client.Preconditions{UID: &o.UID, ResourceVersion: &o.ResourceVersion})
		if err != nil {
			return ignoreStale(fmt.Errorf("delete %s %s: %w", v2alpha1.AddressKind, o.Name, err))
		}
	}
	return nil
}
