// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"maps"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// event is the newest state of an object.
type event[T client.Object] struct {
	// object is nil for a deleted object whose last state is not known.
	object T
	gone   bool
}

// listing is a consistent snapshot of all node configs.
type listing struct {
	items           []*nodeConfig
	resourceVersion string
	// newestKnown is the newest resource version that was known before the listing.
	newestKnown string
}

// batch holds the latest event for each object since the previous batch.
type batch struct {
	nodes          map[string]event[*metav1.PartialObjectMetadata]
	clusterConfigs map[string]event[*clusterConfig]
	nodeConfigs    map[string]event[*nodeConfig]
	networks       map[string]event[*network]
	listing        *listing
}

func newBatch() *batch {
	return &batch{
		nodes:          map[string]event[*metav1.PartialObjectMetadata]{},
		clusterConfigs: map[string]event[*clusterConfig]{},
		nodeConfigs:    map[string]event[*nodeConfig]{},
		networks:       map[string]event[*network]{},
	}
}

// hasDeletions reports whether the batch deletes a CiliumNode or a cluster config.
func (b *batch) hasDeletions() bool { return hasDeletions(b.nodes) || hasDeletions(b.clusterConfigs) }

func hasDeletions[T client.Object](events map[string]event[T]) bool {
	for _, event := range events {
		if event.gone {
			return true
		}
	}
	return false
}

// inbox collects events until the tracker applies them.
type inbox struct {
	mu    sync.Mutex // guards batch
	batch *batch
	// wake holds a value when the batch is not empty.
	wake chan struct{}
}

func newInbox() *inbox { return &inbox{batch: newBatch(), wake: make(chan struct{}, 1)} }

func (i *inbox) add(change func(*batch)) {
	i.mu.Lock()
	change(i.batch)
	i.mu.Unlock()
	select {
	case i.wake <- struct{}{}:
	default:
	}
}

// take returns the current batch and starts a new one.
func (i *inbox) take() *batch {
	i.mu.Lock()
	defer i.mu.Unlock()
	b := i.batch
	i.batch = newBatch()
	return b
}

// handler returns an informer event handler that stores events in one of the batch's maps. It drops updates for which
// the function matters returns false.
func handler[T client.Object](i *inbox, events func(*batch) map[string]event[T], matters func(old, new T) bool) cache.ResourceEventHandler {
	put := func(object T) {
		i.add(func(b *batch) { events(b)[object.GetName()] = event[T]{object: object} })
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc: func(obj any) {
			if object, ok := obj.(T); ok {
				put(object)
			}
		},
		UpdateFunc: func(oldObj, newObj any) {
			old, ok1 := oldObj.(T)
			object, ok2 := newObj.(T)
			if ok1 && ok2 && matters(old, object) {
				put(object)
			}
		},
		DeleteFunc: func(obj any) {
			gone := event[T]{gone: true}
			name := ""
			switch deleted := obj.(type) {
			case T:
				gone.object = deleted
				name = deleted.GetName()
			case cache.DeletedFinalStateUnknown:
				name = deleted.Key // The objects are cluster-scoped, so the key is the name.
			}
			i.add(func(b *batch) { events(b)[name] = gone })
		},
	}
}

func always[T any](T, T) bool { return true }

func labelsChanged(old, new *metav1.PartialObjectMetadata) bool {
	return !maps.Equal(old.Labels, new.Labels) || old.UID != new.UID
}
