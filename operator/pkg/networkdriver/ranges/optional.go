// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ranges

import (
	"context"
	"log/slog"
	"net/netip"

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

// optionalWatch follows the ranges of a resource that the finder can do without.
type optionalWatch struct {
	summaries.Optional[netip.Prefix]
	source summaries.Source[unstructured.Unstructured, netip.Prefix]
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
	return &optionalWatch{source: summaries.Source[unstructured.Unstructured, netip.Prefix]{
		API: &cache.ListWatch{ListWithContextFunc: list, WatchFuncWithContext: follow}, Entries: rangesOf, Logger: log,
		Problem: "Cannot read some of the cluster's ranges", Grant: "apply the operator's present ClusterRole",
	}}
}

// Start implements [source.Source].
func (w *optionalWatch) Start(ctx context.Context, q queue) error {
	w.Changed = func() { findSoon(q) }
	go panics.Guard(func() { w.source.Fill(ctx, &w.Optional) })()
	return nil
}
