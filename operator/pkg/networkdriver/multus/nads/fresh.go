// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"cmp"
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/apiutil"
)

// A pass reads the cache, because the time of a list from the API server grows with all tenants' objects. This file
// covers the two ways in which a lagging cache could mislead it.

// recent has the resource versions of the objects that the reconciler has written, until the cache has caught up. The
// version is empty after a deletion or a failure.
type recent map[client.ObjectKey]string

func (r recent) add(written client.Object, err error) {
	key := client.ObjectKeyFromObject(written)
	r[key] = ""
	if err == nil {
		r[key] = written.GetResourceVersion()
	}
}

// catchUp replaces the cached objects that lack one of the recent writes.
func catchUp[T any, P interface {
	*T
	client.Object
}](ctx context.Context, api client.Reader, writes recent, cached map[client.ObjectKey]P, counts func(P) bool) error {
	for key, written := range writes {
		old := cached[key]
		now := P(new(T))
		if old != nil && old.GetResourceVersion() == written {
			delete(writes, key)
			continue
		}
		switch err := api.Get(ctx, key, now); {
		case client.IgnoreNotFound(err) != nil:
			return err
		case err == nil && counts(now):
			cached[key] = now
			writes[key] = now.GetResourceVersion()
		case old != nil:
			delete(cached, key)
		default:
			delete(writes, key)
		}
	}
	return nil
}

// confirm returns [errWaiting] unless the pass has seen the present version of a NAD, of its template and of the network
// that the template names. Each kind has its own watch, so a NAD could otherwise seem older than the output that an
// administrator has converted from it.
func (r *reconciler) confirm(ctx context.Context, c *cluster, o *outcome) error {
	t := c.templates[o.key]
	if t == nil {
		return nil // Nothing can be lost.
	}
	expect := func(key client.ObjectKey, now client.Object, seen string) error {
		err := client.IgnoreNotFound(r.api.Get(ctx, key, now))
		if err == nil && now.GetResourceVersion() != seen {
			return errWaiting
		}
		return err
	}
	if err := expect(o.key, &template{}, t.ResourceVersion); err != nil {
		return err
	}
	if err := expect(o.key, newNAD(), o.object.GetResourceVersion()); err != nil {
		return err
	}
	// A write of a network has a precondition, so only a missing one needs a check.
	key := client.ObjectKey{Name: networkOf(t)}
	if len(validation.IsDNS1123Label(key.Name)) == 0 && c.stored[key] == nil {
		return expect(key, &network{}, "")
	}
	return nil
}

// listOnly gets an object by listing its name, for which the operator needs no more permissions than for its watches.
type listOnly struct {
	client.Reader
	scheme *runtime.Scheme
}

// Get implements [client.Reader].
func (r listOnly) Get(ctx context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	kind, err := apiutil.GVKForObject(into, r.scheme)
	if err != nil {
		return err
	}
	list := &unstructured.UnstructuredList{}
	list.SetGroupVersionKind(kind.GroupVersion().WithKind(kind.Kind + "List"))
	err = r.List(ctx, list, client.InNamespace(key.Namespace), client.MatchingFields{metav1.ObjectNameField: key.Name})
	if err != nil || len(list.Items) == 0 {
		return cmp.Or[error](err, apierrors.NewNotFound(schema.GroupResource{Resource: kind.Kind}, key.Name))
	}
	return runtime.DefaultUnstructuredConverter.FromUnstructured(list.Items[0].Object, into)
}
