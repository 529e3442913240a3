// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/dynamic-resource-allocation/resourceslice"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

const (
	// syncDelay is how soon the slices are checked after someone else changes them. Kubelet deletes all of the node's
	// slices when it starts, and administrators delete them manually. The slices must be back within seconds.
	syncDelay = 2 * time.Second

	// minWriteBackoff and maxWriteBackoff bound the delay between attempts to write a pool's slices. The maximum is
	// short, so that the agent soon recovers when an RBAC permission is restored or the API server is back.
	minWriteBackoff = 100 * time.Millisecond
	maxWriteBackoff = 30 * time.Second

	// featureTaints is the feature gate for device taints, as [resourceslice.DroppedFieldsError] names it.
	featureTaints = "DRADeviceTaints"
)

// sliceWriter syncs the node's ResourceSlices to the API server through the DRA library's controller. It does not use
// the controller inside the kubelet plugin helper, which cannot report that writes succeed again, repairs only after 30
// seconds, and restarts with each registration attempt.
type sliceWriter struct {
	log     *slog.Logger
	client  kubernetes.Interface
	driver  string
	node    string
	state   *tracker
	metrics *Metrics
	// taintless is called when the API server turns out not to store device taints.
	taintless func()

	// nodeUID returns the Node's UID, or "" if it is unknown, and a channel that is closed when it changes.
	nodeUID func() (kubetypes.UID, <-chan struct{})
	// reconnected returns a channel that is closed when a lost connection to the API server is back.
	reconnected func() <-chan struct{}

	controller sliceController

	mu sync.Mutex // guards the fields below
	// last is the controller's most recent error. The controller's next call on the queue shows which pool the error
	// belongs to. last is nil if the request failed only because the controller was stopped.
	last error
	// failing has the error of each pool whose slices could not be written.
	failing map[string]error
	// dropped holds the error of each pool for which the API server dropped fields. The error stays until the desired
	// slices change.
	dropped map[string]error
	// losses notices slices that something keeps deleting.
	losses sliceLosses
}

// syncQueue wraps the controller's work queue to tell the writer the result of each pool's sync.
type syncQueue struct {
	workqueue.TypedRateLimitingInterface[string]
	writer *sliceWriter
	// synced is called after each sync that has succeeded.
	synced func(pool string)
}

// Forget is called by the controller after it brought the pool's slices up to date.
func (q syncQueue) Forget(pool string) {
	defer panics.Contain()
	q.writer.syncDone(pool, false)
	q.synced(pool)
	q.TypedRateLimitingInterface.Forget(pool)
}

// AddRateLimited is called by the controller after it failed to sync the pool's slices.
func (q syncQueue) AddRateLimited(pool string) {
	defer panics.Contain()
	q.writer.syncDone(pool, true)
	q.TypedRateLimitingInterface.AddRateLimited(pool)
}

// waitForAccess waits until the slices can be listed and watched, and reports each failure. The controller's informer
// would wait silently. It returns the times of the taints in the existing slices.
func (w *sliceWriter) waitForAccess(ctx context.Context) (taintTimes, error) {
	retry := concurrency.NewBackoff(minWriteBackoff, maxWriteBackoff)
	for {
		present, err := w.checkAccess(ctx)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		w.report(err)
		if err == nil {
			return timesIn(present), nil
		}
		w.metrics.synced(problemOf(err))
		if retry.Wait(ctx) != nil {
			return nil, ctx.Err()
		}
	}
}

// features probes which optional device fields the API server stores, by creating a slice in a dry run. A real slice is
// unsuitable: if the API server dropped the sharing fields, the slice would briefly publish a shared device as
// exclusive. It fails only if the context ends.
func (w *sliceWriter) features(ctx context.Context) (Features, error) {
	probe := &resourceapi.ResourceSlice{
		ObjectMeta: metav1.ObjectMeta{GenerateName: w.node + "-"},
		Spec: resourceapi.ResourceSliceSpec{
			Driver: w.driver, NodeName: &w.node,
			Pool: resourceapi.ResourcePool{Name: w.node + "/probe", Generation: 1, ResourceSliceCount: 1},
			Devices: []resourceapi.Device{{
				Name: "probe", AllowMultipleAllocations: ptr.To(true),
				Taints: []resourceapi.DeviceTaint{{Key: "probe", Effect: resourceapi.DeviceTaintEffectNoSchedule}},
			}},
		},
	}
	retry := concurrency.NewBackoff(minWriteBackoff, maxWriteBackoff)
	for {
		stored, err := w.client.ResourceV1().ResourceSlices().Create(ctx, probe,
			metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if err == nil {
			var has Features
			for _, d := range stored.Spec.Devices {
				has = Features{Sharing: d.AllowMultipleAllocations != nil, Taints: len(d.Taints) > 0}
			}
			w.report(nil)
			w.state.update(func(s *State) { s.Features = has })
			return has, nil
		}
		if ctx.Err() == nil {
			w.report(fmt.Errorf("create a ResourceSlice in a dry run, to see what the API server stores: %w", err))
			w.metrics.synced(problemOf(err))
		}
		if retry.Wait(ctx) != nil {
			return Features{}, ctx.Err()
		}
	}
}

// selector selects the driver's slices on this node.
func (w *sliceWriter) selector() string {
	return fields.Set{
		resourceapi.ResourceSliceSelectorDriver:   w.driver,
		resourceapi.ResourceSliceSelectorNodeName: w.node,
	}.String()
}

// checkAccess returns the node's slices if they can be listed and watched.
func (w *sliceWriter) checkAccess(ctx context.Context) ([]resourceapi.ResourceSlice, error) {
	selector := w.selector()
	client := w.client.ResourceV1().ResourceSlices()
	list, err := client.List(ctx, metav1.ListOptions{FieldSelector: selector})
	if err != nil {
		return nil, fmt.Errorf("list ResourceSlices of the node: %w", err)
	}
	watch, err := client.Watch(ctx, metav1.ListOptions{
		FieldSelector: selector, ResourceVersion: list.ResourceVersion, TimeoutSeconds: ptr.To[int64](1),
	})
	if err != nil {
		return nil, fmt.Errorf("watch ResourceSlices of the node: %w", err)
	}
	watch.Stop()
	return list.Items, nil
}

// handleError records an error of the controller, which retries on its own.
func (w *sliceWriter) handleError(ctx context.Context, err error, msg string) {
	defer panics.Contain()
	err = fmt.Errorf("%s: %w", msg, err)
	w.mu.Lock()
	defer w.mu.Unlock()
	if ctx.Err() != nil {
		w.last = nil
		return
	}
	var dropped *resourceslice.DroppedFieldsError
	if errors.As(err, &dropped) {
		if slices.Equal(dropped.DisabledFeatures(), []string{featureTaints}) {
			w.taintless()
			return
		}
		w.dropped[dropped.PoolName] = err
		w.metrics.synced(problemOf(err))
		return
	}
	w.last = err
}

func (w *sliceWriter) syncDone(pool string, failed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if failed {
		if w.last == nil {
			return
		}
		w.failing[pool] = w.last
		w.metrics.synced(problemOf(w.last))
	} else {
		delete(w.failing, pool)
		w.state.update(func(s *State) { s.Syncs++ })
		w.losses.synced(pool, w.controller.creations(), w.refresh)
		if w.dropped[pool] == nil {
			w.metrics.synced(nil)
		}
	}
	w.report(w.problem())
}

// problem returns the error to report. A failed write takes precedence. If several pools have errors, it returns that
// of the alphabetically first pool. The caller holds w.mu.
func (w *sliceWriter) problem() error {
	if err := first(w.failing); err != nil {
		return err
	}
	if err := w.losses.problem(); err != nil {
		return err
	}
	return first(w.dropped)
}

// refresh reports the current problem.
func (w *sliceWriter) refresh() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.report(w.problem())
}

func first(errs map[string]error) error {
	if len(errs) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(errs))
	return errs[names[0]]
}

// report records the problem for the NodeConfig's status, and logs it if it is new.
func (w *sliceWriter) report(err error) {
	p := problemOf(err)
	w.metrics.setFailing(p != nil)
	switch {
	case !w.state.setProblem(p):
	case p == nil:
		w.log.Info("Publication of ResourceSlices works again")
	default:
		w.log.Error("ResourceSlices cannot be published, retrying",
			slog.String("reason", p.Reason), slog.String("error", p.Message))
	}
}
