// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ranges

import (
	"context"
	"log/slog"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/summaries"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// optionalWatch follows the entries E of a resource that the finder can do without.
type optionalWatch[E comparable] struct {
	summaries.Optional[E]
	source summaries.Source[unstructured.Unstructured, E]
}

func newOptionalWatch[E comparable](log *slog.Logger, objects dynamic.ResourceInterface, selector fields.Selector,
	entriesOf func(*unstructured.Unstructured) []E,
) *optionalWatch[E] {
	list := func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		options.FieldSelector = selector.String()
		return objects.List(ctx, options)
	}
	follow := func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
		options.FieldSelector = selector.String()
		return objects.Watch(ctx, options)
	}
	return &optionalWatch[E]{source: summaries.Source[unstructured.Unstructured, E]{
		API: &cache.ListWatch{ListWithContextFunc: list, WatchFuncWithContext: follow}, Entries: entriesOf,
		Logger: log, MayBeMissing: true,
		Problem: "Cannot read some of the cluster's ranges", Grant: "apply the operator's present ClusterRole",
	}}
}

// Start implements [source.Source].
func (w *optionalWatch[E]) Start(ctx context.Context, q queue) error {
	w.Changed = func() { findSoon(q) }
	go panics.Guard(func() { w.source.Fill(ctx, &w.Optional) })()
	return nil
}

// feed passes each object's key and entries to add. It returns false while the resource may still answer.
func (w *optionalWatch[E]) feed(add func(key string, entries []E)) (isSettled bool) {
	all, access := w.Read()
	for key, entries := range all {
		add(key, entries)
	}
	return access.IsSettled()
}
