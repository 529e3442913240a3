// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package classes

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// digestAnnotation identifies the spec that the operator sent. Comparing specs would recreate a template indefinitely
// if an admission webhook adds to it.
const digestAnnotation = "networkdriver.cilium.io/template-digest"

// goal says which templates one generation of a network needs.
type goal struct {
	uid        types.UID
	generation int64
	// access is nil if the network has no deviceClass.
	access     *blueprint.Access
	namespaces labels.Selector
}

func goalOf(n *network, access *blueprint.Access, class classState) goal {
	selector, invalid := metav1.LabelSelectorAsSelector(n.Spec.NamespaceSelector.AsLabelSelector())
	// The condition Ready reports an invalid selector. A template of a foreign class would put pods on another network.
	if access == nil || invalid != nil || class.isForeign {
		selector = labels.Nothing()
	}
	return goal{n.UID, n.Generation, access, selector}
}

func (g goal) admits(namespace client.Object) bool {
	return namespace.GetDeletionTimestamp() == nil && g.namespaces.Matches(labels.Set(namespace.GetLabels()))
}

// pursue queues all templates of a network if its goal has changed. It returns the progress towards that goal.
func (c *Controller) pursue(ctx context.Context, network string, g goal) (*progress, error) {
	if p := c.ledger.get(network); p != nil && p.isQueued.Load() && reflect.DeepEqual(p.goal, g) {
		return p, nil
	}
	// The goal is set before the lists, so that no namespace is missed by both the lists and the watches.
	p := c.ledger.start(network, g)
	namespaces := namespaceList()
	templates := &resourceapi.ResourceClaimTemplateList{}
	if err := errors.Join(c.watches.client.List(ctx, namespaces, client.UnsafeDisableDeepCopy),
		c.watches.client.List(ctx, templates, client.MatchingFields{nameField: network})); err != nil {
		return nil, err
	}
	names := sets.New[string]()
	for i := range namespaces.Items {
		if g.admits(&namespaces.Items[i]) {
			names.Insert(namespaces.Items[i].Name)
		}
	}
	for i := range templates.Items {
		names.Insert(templates.Items[i].Namespace)
	}
	p.await(names)
	for _, namespace := range sets.List(names) {
		send(ctx, c.due, client.ObjectKey{Namespace: namespace, Name: network})
	}
	return p, nil
}

func send(ctx context.Context, to chan<- event.GenericEvent, key client.ObjectKey) {
	object := &metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name}}
	select {
	case to <- event.GenericEvent{Object: object}:
	case <-ctx.Done():
	}
}

// reconcileTemplate reconciles the template that the request names. A template has the name of its network.
func (c *Controller) reconcileTemplate(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	n, err := c.managed(ctx, request.Name)
	if n == nil {
		return reconcile.Result{}, err
	}
	p := c.ledger.current(n)
	if p == nil && n.Spec.DeviceClass != nil {
		return reconcile.Result{}, nil // The class comes first, and queues the templates again.
	}
	if p != nil && !p.isQueued.Load() {
		return reconcile.Result{RequeueAfter: batchDelay}, nil
	}
	var wanted *resourceapi.ResourceClaimTemplate
	namespace := namespaceMetadata()
	switch err := c.watches.client.Get(ctx, client.ObjectKey{Name: request.Namespace}, namespace); {
	case client.IgnoreNotFound(err) != nil:
		return reconcile.Result{}, err
	case err == nil && p != nil && p.goal.admits(namespace):
		wanted = p.goal.access.Template(request.Namespace)
		wanted.Annotations = map[string]string{blueprint.SummaryAnnotation: blueprint.SummaryOf(&n.Spec)}
	}
	err = c.ownerFor(n).keepTemplate(ctx, request.NamespacedName, wanted)
	if p != nil && !isStale(err) && p.setTemplate(request.Namespace, wanted != nil, err) {
		send(ctx, c.reported, client.ObjectKeyFromObject(n))
	}
	return retryAfter(ctx, err), nil
}

// keepTemplate creates, updates, recreates or deletes a namespace's template. wanted is nil if the namespace needs
// none. Claims are copies of their template, so running pods keep their devices.
func (w owner) keepTemplate(ctx context.Context, key client.ObjectKey, wanted *resourceapi.ResourceClaimTemplate,
) error {
	if wanted != nil {
		spec, err := json.Marshal(wanted.Spec)
		if err != nil {
			return err
		}
		metav1.SetMetaDataAnnotation(&wanted.ObjectMeta, digestAnnotation, fmt.Sprintf("%.8x", sha256.Sum256(spec)))
	}
	existing := &resourceapi.ResourceClaimTemplate{}
	kept := false
	err := w.client.Get(ctx, key, existing)
	if err == nil {
		kept, err = w.keepOrDelete(ctx, existing, wanted != nil, wanted != nil && sameTemplate(existing, wanted))
	}
	if kept && err == nil && wanted != nil && ownerOf(existing, key.Name) != "" {
		return w.keepSummary(ctx, existing, wanted.Annotations[blueprint.SummaryAnnotation])
	}
	if err = client.IgnoreNotFound(err); kept || err != nil || wanted == nil {
		return err
	}
	return w.create(ctx, wanted)
}

// keepSummary changes the summary in place, because no pod gets its claim while the template is missing. It sends a
// patch, because the cache has only a part of the template.
func (w owner) keepSummary(ctx context.Context, template *resourceapi.ResourceClaimTemplate, summary string) error {
	if template.Annotations[blueprint.SummaryAnnotation] == summary {
		return nil
	}
	patch := client.MergeFromWithOptions(template.DeepCopy(), client.MergeFromWithOptimisticLock{})
	metav1.SetMetaDataAnnotation(&template.ObjectMeta, blueprint.SummaryAnnotation, summary)
	return w.client.Patch(ctx, template, patch)
}

// sameTemplate trusts the digest only in a network's own template, because an edited copy has it too.
func sameTemplate(existing, wanted *resourceapi.ResourceClaimTemplate) bool {
	if ownerOf(existing, existing.Name) == "" {
		return equality.Semantic.DeepEqual(existing.Spec, blueprint.WithDefaults(wanted).Spec)
	}
	return existing.Annotations[digestAnnotation] == wanted.Annotations[digestAnnotation]
}
