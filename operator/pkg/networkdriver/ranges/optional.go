// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ranges

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/logging"
)

// lastingRefusal is how long refusals must go on before the finder does without a source. An API server that starts
// refuses everything briefly, and running pods would lose routes.
const lastingRefusal = 30 * time.Second

// refusal times consecutive refusals. The zero value has seen none.
type refusal struct{ since time.Time }

// lasts notes one more refusal, and reports whether they count by now.
func (r *refusal) lasts() bool {
	if r.since.IsZero() {
		r.since = time.Now()
	}
	return time.Since(r.since) >= lastingRefusal
}

func (r *refusal) end() { r.since = time.Time{} }

// holder is what the finder keeps of an object with ranges.
type holder struct {
	metav1.ObjectMeta
	ranges []netip.Prefix
}

// optionalWatch follows a resource outside the manager's cache, which would stop if the operator may not list it.
type optionalWatch struct {
	informer cache.SharedIndexInformer
	// isRefused is true once the resource is missing, or forbidden for good.
	isRefused atomic.Bool
}

func newOptionalWatch(log *slog.Logger, objects dynamic.ResourceInterface, selector fields.Selector,
	rangesOf func(*unstructured.Unstructured) []netip.Prefix,
) *optionalWatch {
	list := func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		options.FieldSelector = selector.String()
		return objects.List(ctx, options)
	}
	follow := func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
		options.FieldSelector = selector.String()
		return objects.Watch(ctx, options)
	}
	w := &optionalWatch{informer: cache.NewSharedIndexInformer(
		&cache.ListWatch{ListWithContextFunc: list, WatchFuncWithContext: follow},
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
	var refused refusal
	_ = w.informer.SetWatchErrorHandlerWithContext(func(ctx context.Context, _ *cache.Reflector, err error) {
		if apierrors.IsForbidden(err) && refused.lasts() || apierrors.IsNotFound(err) {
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
