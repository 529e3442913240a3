// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package classes

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/problem"
)

// batchDelay is how long changes are collected. It also paces a tenant who keeps deleting a template.
const batchDelay = 200 * time.Millisecond

// nameField is the cache's index of templates by name.
const nameField = "name"

// maxSpecBytes exceeds the size of a template with a request for each of the most rails that a claim can have.
const maxSpecBytes = 16 << 10

type queue = workqueue.TypedRateLimitingInterface[reconcile.Request]

// watches follows classes, namespaces and templates. It starts after the controller, so that missing RBAC permissions
// stop nothing else.
type watches struct {
	// client reads from the cache of these watches.
	client             client.Client
	cache              cache.Cache
	mgr                manager.Manager
	ledger             *ledger
	classes, templates controller.Controller

	mu      sync.Mutex // guards started
	started bool
}

func newWatches(mgr manager.Manager, l *ledger, classes, templates controller.Controller) (*watches, error) {
	own, err := runner.Selecting(mgr, cache.Options{DefaultTransform: strip})
	if err != nil {
		return nil, err
	}
	return &watches{
		client: own.GetClient(), cache: own.GetCache(), mgr: mgr, ledger: l, classes: classes, templates: templates,
	}, nil
}

// strip keeps the cache small, whatever tenants put into their objects. It keeps a template's spec only if
// [sameTemplate] may accept it.
func strip(object any) (any, error) {
	switch o := object.(type) {
	case *resourceapi.DeviceClass:
		o.ManagedFields = nil
	case *metav1.PartialObjectMetadata:
		o.ManagedFields = nil
		o.Annotations = nil
	case *resourceapi.ResourceClaimTemplate:
		o.ManagedFields = nil
		o.Labels = nil
		o.Annotations = map[string]string{
			digestAnnotation:            o.Annotations[digestAnnotation],
			blueprint.SummaryAnnotation: strings.Clone(problem.Truncate(o.Annotations[blueprint.SummaryAnnotation], blueprint.MaxSummarySize)),
		}
		hasClass := slices.ContainsFunc(o.Spec.Spec.Devices.Requests, func(r resourceapi.DeviceRequest) bool {
			return r.Exactly != nil && r.Exactly.DeviceClassName == blueprint.ClassName(o.Name)
		})
		if !hasClass || ownerOf(o, o.Name) != "" || o.Spec.Size() > maxSpecBytes {
			o.Spec = resourceapi.ResourceClaimTemplateSpec{}
		}
	}
	return object, nil
}

// start starts the watches unless they run. It checks the permissions first, because a watch would only keep retrying.
func (w *watches) start(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.started {
		return nil
	}
	for _, list := range []client.ObjectList{
		&resourceapi.DeviceClassList{}, namespaceList(), &resourceapi.ResourceClaimTemplateList{},
	} {
		if err := w.mgr.GetAPIReader().List(ctx, list, client.Limit(1)); err != nil {
			return problem.Errorf("%w", err).Fix("check that the operator has this release's RBAC rules")
		}
	}
	byName := func(o client.Object) []string { return []string{o.GetName()} }
	if err := w.cache.IndexField(ctx, &resourceapi.ResourceClaimTemplate{}, nameField, byName); err != nil {
		return err
	}
	watch := func(c controller.Controller, kind client.Object, h handler.EventHandler) error {
		return c.Watch(source.Kind(w.cache, kind, h))
	}
	err := errors.Join(
		watch(w.classes, &resourceapi.DeviceClass{}, batched(networksOfClass, keySet.Union)),
		watch(w.templates, &resourceapi.ResourceClaimTemplate{}, batched(w.templateOfNetwork, keySet.Union)),
		watch(w.templates, namespaceMetadata(), batched(w.ledger.templatesOf, keySet.SymmetricDifference)))
	w.started = err == nil
	return err
}

func (w *watches) hasStarted() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.started
}

// networksOfClass returns the networks whose class has this name or this limit.
func networksOfClass(o client.Object) (keys []client.ObjectKey) {
	if name, ok := strings.CutSuffix(o.GetName(), blueprint.ClassName("")); ok {
		keys = append(keys, client.ObjectKey{Name: name})
	}
	limit := ptr.Deref(o.(*resourceapi.DeviceClass).Spec.ExtendedResourceName, "")
	if name, ok := strings.CutPrefix(limit, blueprint.ResourceName("")); ok {
		keys = append(keys, client.ObjectKey{Name: name})
	}
	return keys
}

// templateOfNetwork returns the template's key, unless it concerns no network.
func (w *watches) templateOfNetwork(template client.Object) []client.ObjectKey {
	if name := template.GetName(); ownerOf(template, name) == "" && w.ledger.get(name) == nil {
		return nil
	}
	return []client.ObjectKey{client.ObjectKeyFromObject(template)}
}

type keySet = sets.Set[client.ObjectKey]

// batched queues an object's keys after a delay. ofUpdate chooses among the keys before and after an update.
func batched(keysOf func(client.Object) []client.ObjectKey, ofUpdate func(a, b keySet) keySet) handler.EventHandler {
	add := func(keys []client.ObjectKey, q queue) {
		for _, key := range keys {
			q.AddAfter(reconcile.Request{NamespacedName: key}, batchDelay)
		}
	}
	return handler.Funcs{
		CreateFunc: func(_ context.Context, e event.CreateEvent, q queue) { add(keysOf(e.Object), q) },
		DeleteFunc: func(_ context.Context, e event.DeleteEvent, q queue) { add(keysOf(e.Object), q) },
		UpdateFunc: func(_ context.Context, e event.UpdateEvent, q queue) {
			add(ofUpdate(sets.New(keysOf(e.ObjectOld)...), sets.New(keysOf(e.ObjectNew)...)).UnsortedList(), q)
		},
	}
}

func namespaceMetadata() *metav1.PartialObjectMetadata {
	return &metav1.PartialObjectMetadata{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Namespace"}}
}

func namespaceList() *metav1.PartialObjectMetadataList {
	return &metav1.PartialObjectMetadataList{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "NamespaceList"}}
}
