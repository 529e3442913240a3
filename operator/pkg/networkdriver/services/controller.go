// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coreinformers "k8s.io/client-go/informers/core/v1"
	discoveryinformers "k8s.io/client-go/informers/discovery/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/endpointslice"
	sliceutil "k8s.io/endpointslice/util"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/fairqueue"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

const (
	// managedBy is the value of the label endpointslice.kubernetes.io/managed-by.
	managedBy = "networkdriver.cilium.io"
	// maxEndpointsPerSlice is the default of Kubernetes' own controller.
	maxEndpointsPerSlice = 100
	workers              = 4
	// byService indexes EndpointSlices by the namespace and name of their Service.
	byService = "service"

	firstRetry, lastRetry = 100 * time.Millisecond, time.Minute
	// maxCacheLag ends the wait for a write to appear in the cache. A slice that someone deleted right after its
	// creation would otherwise be awaited indefinitely.
	maxCacheLag = 2 * time.Minute

	reasonInvalidService = "InvalidNetworkService"
	reasonNotOnNetwork   = "NoPodOnNetwork"
	reasonForeignSlices  = "ForeignEndpointSlices"
	reasonWriteFailed    = "FailedToUpdateEndpointSlices"
)

var errStaleCache = errors.New("the cache does not have the latest EndpointSlices yet")

type controller struct {
	log              *slog.Logger
	client           kubernetes.Interface
	addresses        addressKeeper
	events           record.EventRecorder
	services, slices cache.SharedIndexInformer
	queue            workqueue.TypedRateLimitingInterface[cache.ObjectName]
	tracker          *sliceutil.EndpointSliceTracker
	reconciler       *endpointslice.Reconciler
	running          sync.WaitGroup

	mu sync.Mutex // guards namespaces and staleSince
	// namespaces has an entry for each namespace with a valid annotated Service.
	namespaces map[string]runningWatch
	// staleSince has the Services that wait for the cache.
	staleSince map[cache.ObjectName]time.Time
}

type runningWatch struct {
	*namespaceWatch
	stop context.CancelFunc
}

// runController maintains EndpointSlices and addresses until ctx is canceled.
func runController(ctx context.Context, log *slog.Logger, client kubernetes.Interface, addresses addressKeeper) error {
	broadcaster := record.NewBroadcaster(record.WithCorrelatorOptions(record.CorrelatorOptions{SpamKeyFunc: spamKey}))
	defer broadcaster.Shutdown()
	broadcaster.StartRecordingToSink(&coreclient.EventSinkImpl{Interface: client.CoreV1().Events(metav1.NamespaceAll)})
	c := &controller{
		log: log, client: client, addresses: addresses, namespaces: map[string]runningWatch{},
		staleSince: map[cache.ObjectName]time.Time{},
		events:     broadcaster.NewRecorder(scheme.Scheme, corev1.EventSource{Component: "cilium-operator"}),
		services:   coreinformers.NewServiceInformer(client, metav1.NamespaceAll, 0, nil),
		slices:     newSliceInformer(client, metav1.NamespaceAll, discoveryv1.LabelManagedBy+"="+managedBy),
		queue: fairqueue.New(
			workqueue.NewTypedItemExponentialFailureRateLimiter[cache.ObjectName](firstRetry, lastRetry),
			func(name cache.ObjectName) string { return name.Namespace }),
		tracker: sliceutil.NewEndpointSliceTracker(),
	}
	c.reconciler = endpointslice.NewReconciler(
		client, zonelessNodes{}, maxEndpointsPerSlice, c.tracker, nil, c.events, managedBy)
	defer c.running.Wait()
	defer c.queue.ShutDown()
	if err := c.addHandlers(); err != nil {
		return err
	}
	if err := addresses.Watch(ctx, c.queue.Add); err != nil && ctx.Err() == nil {
		return err
	}
	c.running.Go(panics.Guard(func() { c.services.RunWithContext(ctx) }))
	c.running.Go(panics.Guard(func() { c.slices.RunWithContext(ctx) }))
	if cache.WaitForCacheSync(ctx.Done(), c.services.HasSynced, c.slices.HasSynced) {
		for range workers {
			c.running.Go(panics.Guard(func() { c.work(ctx) }))
		}
	}
	<-ctx.Done()
	return nil
}

func newSliceInformer(client kubernetes.Interface, namespace, selector string) cache.SharedIndexInformer {
	return discoveryinformers.NewFilteredEndpointSliceInformer(client, namespace, 0,
		cache.Indexers{byService: func(obj any) ([]string, error) {
			return []string{serviceOf(obj.(*discoveryv1.EndpointSlice)).String()}, nil
		}},
		func(o *metav1.ListOptions) { o.LabelSelector = selector })
}

func serviceOf(slice *discoveryv1.EndpointSlice) cache.ObjectName {
	return cache.NewObjectName(slice.Namespace, slice.Labels[discoveryv1.LabelServiceName])
}

func (c *controller) addHandlers() error {
	// The tracker distinguishes the controller's own writes from external changes, which the controller must undo.
	written := func(obj any) {
		if slice := obj.(*discoveryv1.EndpointSlice); c.tracker.ShouldSync(slice) {
			c.queue.Add(serviceOf(slice))
		}
	}
	deleted := func(obj any) {
		if slice, ok := lastState[*discoveryv1.EndpointSlice](obj); ok {
			c.tracker.HandleDeletion(slice)
			c.queue.Add(serviceOf(slice))
		}
	}
	_, err := c.slices.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: written,
		UpdateFunc: func(before, after any) {
			if serviceOf(before.(*discoveryv1.EndpointSlice)) != serviceOf(after.(*discoveryv1.EndpointSlice)) {
				deleted(before)
			}
			written(after)
		},
		DeleteFunc: deleted,
	})
	return errors.Join(err, observe(c.services, stripService, func(service *corev1.Service) {
		if isAnnotated(service) {
			c.queue.Add(cache.MetaObjectToName(service))
		}
	}))
}

func (c *controller) work(ctx context.Context) {
	for ctx.Err() == nil {
		name, shutdown := c.queue.Get()
		if shutdown {
			return
		}
		switch err := c.sync(ctx, name); {
		case err == nil:
			c.queue.Forget(name)
		case errors.Is(err, errStaleCache):
			c.queue.AddAfter(name, firstRetry) // Each change of a pod would double a backoff.
		default:
			c.log.Warn("Cannot update the EndpointSlices or the address of a Service; retrying", "service", name, "error", err)
			c.queue.AddRateLimited(name)
		}
		c.queue.Done(name)
	}
}

// sync brings the addresses and the EndpointSlices of one Service up to date. The addresses of an invalid Service
// keep following its former pods, so that a typo takes nothing from their clients.
func (c *controller) sync(ctx context.Context, name cache.ObjectName) error {
	slices := indexed[*discoveryv1.EndpointSlice](c.slices, byService, name.String())
	obj, _, err := c.services.GetStore().GetByKey(name.String())
	if err != nil {
		return err
	}
	service, exists := obj.(*corev1.Service)
	if !exists || !isAnnotated(service) {
		return errors.Join(c.releaseAddress(ctx, name), c.remove(ctx, name, slices))
	}
	t, err := targetOf(service)
	if err != nil {
		c.warnWhileItHolds(service, reasonInvalidService, "The Service gets no endpoints: "+err.Error())
		return c.syncInvalid(ctx, service, slices)
	}
	watch, err := c.watch(ctx, name, t)
	if err != nil || !watch.synced() {
		return err // The watch queues the Service when its caches are filled.
	}
	addressErr := c.syncAddress(ctx, service, t, watch) // Clients wait for a move, so it comes first.
	return errors.Join(addressErr, c.syncSlices(service, t, watch, slices))
}

func (c *controller) syncSlices(service *corev1.Service, t target, watch *namespaceWatch,
	slices []*discoveryv1.EndpointSlice,
) error {
	name := cache.MetaObjectToName(service)
	if c.awaitsCache(service, slices) {
		return errStaleCache
	}
	if foreign := watch.foreignSliceOf(name); foreign != "" {
		c.warnWhileItHolds(service, reasonForeignSlices, "DNS also returns the addresses in EndpointSlice "+foreign+
			", which the driver does not manage; if a removed selector left it, recreate the Service")
	}
	err := c.reconciler.Reconcile(logr.Discard(), service, c.endpoints(service, t, watch), slices, time.Time{})
	if err != nil {
		c.events.Event(service, corev1.EventTypeWarning, reasonWriteFailed, err.Error())
	}
	return err
}

// repeatEvents is shorter than the hour for which the API server keeps an event by default.
const repeatEvents = 25 * time.Minute

// warnWhileItHolds records an event, and examines the Service again before the event expires. The operator may not
// write a Service's status, because that permission would also let it redirect the traffic of any address.
func (c *controller) warnWhileItHolds(service *corev1.Service, reason, message string) {
	c.events.Event(service, corev1.EventTypeWarning, reason, message)
	c.queue.AddAfter(cache.MetaObjectToName(service), repeatEvents)
}

// awaitsCache reports whether the cached slices lack one of the controller's writes, until maxCacheLag has passed.
func (c *controller) awaitsCache(service *corev1.Service, slices []*discoveryv1.EndpointSlice) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	name := cache.MetaObjectToName(service)
	if c.tracker.StaleSlices(service, slices) {
		if c.staleSince[name].IsZero() {
			c.staleSince[name] = time.Now()
		}
		if time.Since(c.staleSince[name]) < maxCacheLag {
			return true
		}
		c.tracker.DeleteService(name.Namespace, name.Name)
	}
	delete(c.staleSince, name)
	return false
}

// endpoints returns the input of Kubernetes' reconciler. It warns if the Service seems to name the wrong network.
func (c *controller) endpoints(service *corev1.Service, t target, watch *namespaceWatch) []*corev1.Pod {
	var endpoints []*corev1.Pod
	anyRunning := false
	for _, pod := range watch.selected(t.selector) {
		anyRunning = anyRunning || (pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp == nil)
		endpoints = append(endpoints, endpointPods(pod, watch.devices(pod, t.network))...)
	}
	if anyRunning && len(endpoints) == 0 {
		c.warnWhileItHolds(service, reasonNotOnNetwork, fmt.Sprintf(
			"No selected pod has an address on network %s; compare the annotation %s with the pods' claims",
			t.network, networkAnnotation))
	}
	return endpoints
}

// watch registers a Service with the watch of its namespace, which it starts if necessary.
func (c *controller) watch(ctx context.Context, name cache.ObjectName, t target) (*namespaceWatch, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w, ok := c.namespaces[name.Namespace]
	if !ok {
		enqueue := func(service string) { c.queue.Add(cache.NewObjectName(name.Namespace, service)) }
		var err error
		w.namespaceWatch, err = newNamespaceWatch(c.client, name.Namespace, enqueue)
		if err != nil {
			return nil, err
		}
		ctx, w.stop = context.WithCancel(ctx)
		c.namespaces[name.Namespace] = w
		c.running.Go(panics.Guard(func() { w.run(ctx) }))
	}
	w.setService(name.Name, t.selector)
	return w.namespaceWatch, nil
}

// remove deletes the EndpointSlices of a Service, and stops watching its namespace if no other Service needs that.
func (c *controller) remove(ctx context.Context, name cache.ObjectName, slices []*discoveryv1.EndpointSlice) error {
	c.mu.Lock()
	if w, ok := c.namespaces[name.Namespace]; ok && w.removeService(name.Name) == 0 {
		w.stop()
		delete(c.namespaces, name.Namespace)
	}
	c.mu.Unlock()
	return c.deleteSlices(ctx, name, slices)
}

func (c *controller) deleteSlices(ctx context.Context, name cache.ObjectName, slices []*discoveryv1.EndpointSlice) error {
	c.mu.Lock()
	delete(c.staleSince, name)
	c.mu.Unlock()
	c.reconciler.DeleteService(name.Namespace, name.Name)
	c.tracker.DeleteService(name.Namespace, name.Name)
	for _, slice := range slices {
		err := c.client.DiscoveryV1().EndpointSlices(slice.Namespace).Delete(ctx, slice.Name, metav1.DeleteOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("delete EndpointSlice %s: %w", slice.Name, err)
		}
	}
	return nil
}
