// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package fairqueue provides a work queue that serves namespaces in turn, so that one tenant's backlog does not delay
// other tenants.
package fairqueue

import "k8s.io/client-go/util/workqueue"

// New returns a queue that keeps the order of items only within each namespace.
func New[T comparable](
	limiter workqueue.TypedRateLimiter[T], namespaceOf func(T) string,
) workqueue.TypedRateLimitingInterface[T] {
	order := &roundRobin[T]{namespaceOf: namespaceOf, items: map[string][]T{}}
	return workqueue.NewTypedRateLimitingQueueWithConfig(limiter, workqueue.TypedRateLimitingQueueConfig[T]{
		DelayingQueue: workqueue.NewTypedDelayingQueueWithConfig(workqueue.TypedDelayingQueueConfig[T]{
			Queue: workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[T]{Queue: order}),
		}),
	})
}

// roundRobin implements [workqueue.Queue]. The work queue serializes the calls.
type roundRobin[T comparable] struct {
	namespaceOf func(T) string
	// order lists each namespace that has items once.
	order  []string
	items  map[string][]T
	length int
}

func (r *roundRobin[T]) Touch(T)  {}
func (r *roundRobin[T]) Len() int { return r.length }

func (r *roundRobin[T]) Push(item T) {
	namespace := r.namespaceOf(item)
	if len(r.items[namespace]) == 0 {
		r.order = append(r.order, namespace)
	}
	r.items[namespace] = append(r.items[namespace], item)
	r.length++
}

func (r *roundRobin[T]) Pop() T {
	namespace := r.order[0]
	items := r.items[namespace]
	r.order = r.order[1:]
	if len(items) > 1 {
		r.order = append(r.order, namespace)
		r.items[namespace] = items[1:]
	} else {
		delete(r.items, namespace)
	}
	r.length--
	return items[0]
}
