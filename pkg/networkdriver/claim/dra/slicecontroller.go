// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/dynamic-resource-allocation/resourceslice"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// sliceController holds the DRA library's controller. That controller keeps its owner's UID for its lifetime, and the
// garbage collector deletes each slice with a former UID. A Node that is registered again therefore needs a new one.
type sliceController struct {
	// current is nil while no controller runs. The controller's own goroutine reads it.
	current atomic.Pointer[resourceslice.Controller]
	// stopFollowing ends the goroutine that watches the Node's UID, and waits for it. It is nil before the first write.
	stopFollowing func()

	mu      sync.Mutex // serializes the controller's start and updates, and guards the fields below
	owner   kubetypes.UID
	desired *resourceslice.DriverResources
}

// creations returns how many slices the running controller has created.
func (c *sliceController) creations() int64 {
	if current := c.current.Load(); current != nil {
		return current.GetStats().NumCreates
	}
	return 0
}

// write sets the desired slices, which the controller syncs in the background. The first call must follow
// waitForAccess, and blocks until the controller has listed the existing slices.
func (w *sliceWriter) write(ctx context.Context, resources *resourceslice.DriverResources) error {
	w.mu.Lock()
	clear(w.dropped)
	w.losses.expectCreations()
	w.mu.Unlock()
	c := &w.controller
	c.mu.Lock()
	defer c.mu.Unlock()
	c.desired = resources
	if current := c.current.Load(); current != nil {
		current.Update(resources)
		return nil
	}
	owner, _ := w.nodeUID()
	if err := w.restart(ctx, owner); err != nil || c.stopFollowing != nil {
		return err
	}
	following, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(panics.Guard(func() { w.followNode(following) }))
	c.stopFollowing = func() { cancel(); running.Wait() }
	return nil
}

// followNode replaces the controller whenever the Node's UID changes, until the context ends. It does so after a lost
// connection too, because the controller's caches assume that resource versions never go back.
func (w *sliceWriter) followNode(ctx context.Context) {
	reconnected := w.reconnected()
	stale := false
	for c := &w.controller; ; {
		c.mu.Lock()
		owner, changed := w.nodeUID()
		if owner != c.owner || stale {
			if err := w.restart(ctx, owner); err != nil && ctx.Err() == nil {
				w.report(err)
			}
		}
		c.mu.Unlock()
		select {
		case <-changed:
			stale = false
		case <-reconnected:
			reconnected = w.reconnected()
			stale = true
		case <-ctx.Done():
			return
		}
	}
}

// restart starts a controller in place of the running one. If owner is empty, the controller reads the Node itself, and
// reports an error for as long as there is none. The caller holds w.controller.mu.
func (w *sliceWriter) restart(ctx context.Context, owner kubetypes.UID) error {
	w.stopController()
	limiter := workqueue.NewTypedItemExponentialFailureRateLimiter[string](minWriteBackoff, maxWriteBackoff)
	queue := workqueue.NewTypedRateLimitingQueueWithConfig(limiter,
		workqueue.TypedRateLimitingQueueConfig[string]{Name: "networkdriver_resourceslices"})
	scheduler := &wakeUp{writer: w}
	controller, err := resourceslice.StartController(ctx, resourceslice.Options{
		DriverName:   w.driver,
		KubeClient:   w.client,
		Owner:        &resourceslice.Owner{APIVersion: "v1", Kind: "Node", Name: w.node, UID: owner},
		Resources:    w.controller.desired,
		Queue:        syncQueue{queue, w, func(pool string) { scheduler.afterSync(ctx, pool) }},
		SyncDelay:    new(syncDelay),
		ErrorHandler: w.handleError,
	})
	if err != nil {
		queue.ShutDown()
		return fmt.Errorf("start publishing ResourceSlices: %w", err)
	}
	w.controller.owner = owner
	w.controller.current.Store(controller)
	return nil
}

// stop stops the controller. The slices stay on the API server.
func (w *sliceWriter) stop() {
	if c := &w.controller; c.stopFollowing != nil {
		c.stopFollowing()
		c.stopFollowing = nil
	}
	w.stopController()
}

// stopController also forgets the controller's errors, because the next one may not sync the same pools.
func (w *sliceWriter) stopController() {
	w.controller.current.Swap(nil).Stop()
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.failing)
	w.losses.reset()
}
