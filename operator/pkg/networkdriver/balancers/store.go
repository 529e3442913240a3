// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package balancers

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/logging"
)

const (
	// maxWait is how long the status of networks waits for a store's first list.
	maxWait = 10 * time.Second
	// lastingRefusal is how long refusals must go on to count. An API server that starts refuses everything briefly.
	lastingRefusal = time.Minute
)

// entry is an address, with the namespace of the Service or the network of the device that has it.
type entry struct {
	addr  netip.Addr
	group string
}

// summary is what a store needs of a Service or a ResourceClaim.
type summary struct {
	metav1.ObjectMeta
	entries []entry
}

// summarize is idempotent, as a reflector's transform must be.
func summarize(object any) *summary {
	if s, ok := object.(*summary); ok {
		return s
	}
	named := object.(metav1.Object)
	s := &summary{ObjectMeta: metav1.ObjectMeta{Namespace: named.GetNamespace(), Name: named.GetName()}}
	switch object := object.(type) {
	case *corev1.Service:
		for _, ingress := range object.Status.LoadBalancer.Ingress {
			if addr, err := netip.ParseAddr(ingress.IP); err == nil { // An entry may have only a host name.
				s.entries = append(s.entries, entry{addr.Unmap(), object.Namespace})
			}
		}
	case *resourceapi.ResourceClaim:
		for _, device := range claimdevices.Of(object) {
			for _, addr := range device.Addresses {
				s.entries = append(s.entries, entry{addr, device.Network})
			}
		}
	}
	return s
}

// store keeps the addresses of one kind of object. Unlike an informer, it reports that it may not list them.
type store struct {
	// changed is notified when the result of read changes.
	changed *concurrency.Signal

	mu sync.Mutex // guards the fields below
	// byObject is nil unless access is listed. A reflector reports single objects only after a successful list.
	byObject map[cache.ObjectName][]entry
	access   access
	// refusedSince is the time of the first of the consecutive refusals, or zero.
	refusedSince time.Time
}

var _ cache.TransformingStore = (*store)(nil)

// run follows the objects until ctx is canceled.
func (s *store) run(ctx context.Context, log *slog.Logger, api *cache.ListWatch, kind runtime.Object) {
	defer time.AfterFunc(maxWait, panics.Guard(s.stopWaiting)).Stop()
	var logged logging.Problems[metav1.StatusReason]
	list := func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		found, err := api.ListWithContext(ctx, options)
		if err == nil {
			logged.Solved()
		} else if ctx.Err() == nil {
			log.Log(ctx, logged.Level(apierrors.ReasonForError(err), slog.LevelWarn),
				"Cannot compare networks with LoadBalancer addresses", "error", err)
			s.fail(err)
		}
		return found, err
	}
	// The reflector would log a missing permission with each attempt.
	silent := logr.Discard()
	cache.NewReflectorWithOptions(
		&cache.ListWatch{ListWithContextFunc: list, WatchFuncWithContext: api.WatchWithContext}, kind, s,
		cache.ReflectorOptions{Name: fmt.Sprintf("addresses of %T", kind), Logger: &silent},
	).RunWithContext(klog.NewContext(ctx, silent))
}

// stopWaiting treats a first list that is still unanswered as failed.
func (s *store) stopWaiting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.access == unanswered {
		s.access = failing
		s.changed.Notify()
	}
}

// fail records a failed list. An earlier result outlasts every error but a lasting refusal, which may be permanent.
func (s *store) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := refused
	if !apierrors.IsForbidden(err) {
		state, s.refusedSince = failing, time.Time{}
	} else if s.refusedSince.IsZero() {
		s.refusedSince = time.Now()
	} else if time.Since(s.refusedSince) >= lastingRefusal {
		s.byObject, s.access = nil, forbidden
	}
	if s.access != listed && s.access != forbidden {
		s.access = state
	}
	s.changed.Notify()
}

// read returns all entries in any order.
func (s *store) read() (all []entry, _ access) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, entries := range s.byObject {
		all = append(all, entries...)
	}
	return all, s.access
}

func (s *store) put(name cache.ObjectName, entries []entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Equal(s.byObject[name], entries) {
		return
	}
	delete(s.byObject, name)
	if len(entries) > 0 {
		s.byObject[name] = entries
	}
	s.changed.Notify()
}

// Add implements [cache.ReflectorStore].
func (s *store) Add(object any) error { return s.Update(object) }

// Update implements [cache.ReflectorStore].
func (s *store) Update(object any) error {
	updated := summarize(object)
	s.put(cache.MetaObjectToName(updated), updated.entries)
	return nil
}

// Delete implements [cache.ReflectorStore].
func (s *store) Delete(object any) error {
	s.put(cache.MetaObjectToName(object.(metav1.Object)), nil)
	return nil
}

// Replace implements [cache.ReflectorStore].
func (s *store) Replace(objects []any, _ string) error {
	byObject := map[cache.ObjectName][]entry{}
	for _, object := range objects {
		if found := summarize(object); len(found.entries) > 0 {
			byObject[cache.MetaObjectToName(found)] = found.entries
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byObject, s.access, s.refusedSince = byObject, listed, time.Time{}
	s.changed.Notify()
	return nil
}

// Resync implements [cache.ReflectorStore].
func (s *store) Resync() error { return nil }

// Transformer keeps the reflector from buffering whole objects for Replace.
func (s *store) Transformer() cache.TransformFunc {
	return func(object any) (any, error) { return summarize(object), nil }
}
