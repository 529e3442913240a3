// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package summaries

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/logging"
)

// maxWait is how long a first list may be unanswered before it counts as failing.
const maxWait = 10 * time.Second

// Optional holds the entries E of objects that the operator can do without. Unlike the manager's cache, it reports
// that it may not list them, and stops nothing else.
type Optional[E comparable] struct {
	// Changed is called when the result of Read may have changed. It must neither block nor call Read.
	Changed func()

	mu sync.Mutex // guards the fields below
	// byObject has the objects with entries. It is nil before the first list, and outlasts every failure.
	byObject map[string][]E
	access   Access
	refusals Refusals
}

// Source says where an [Optional] gets its objects T.
type Source[T any, E comparable] struct {
	API     *cache.ListWatch
	Entries func(*T) []E
	Logger  *slog.Logger
	// Problem is logged when a list fails. Grant is added to it after a refusal, and says how to give the permission.
	Problem, Grant string
	// MayBeMissing keeps a resource that the API server does not have out of the log.
	MayBeMissing bool
}

// Fill follows the objects until ctx is canceled.
func (s Source[T, E]) Fill(ctx context.Context, o *Optional[E]) {
	defer time.AfterFunc(maxWait, panics.Guard(o.stopWaiting)).Stop()
	var logged logging.Problems[metav1.StatusReason]
	list := func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		found, err := s.API.ListWithContext(ctx, options)
		switch {
		case err == nil:
			logged.Solved()
		case ctx.Err() != nil:
		case s.MayBeMissing && apierrors.IsNotFound(err):
			o.Fail(err)
		default:
			s.Logger.Log(ctx, logged.Level(apierrors.ReasonForError(err), slog.LevelWarn), s.message(err), "error", err)
			o.Fail(err)
		}
		return found, err
	}
	// The reflector would log a missing permission with each attempt.
	silent := logr.Discard()
	cache.NewReflectorWithOptions(
		&cache.ListWatch{ListWithContextFunc: list, WatchFuncWithContext: s.API.WatchWithContext},
		new(T), NewStore(s.Entries, o), cache.ReflectorOptions{Logger: &silent},
	).RunWithContext(klog.NewContext(ctx, silent))
}

func (s Source[T, E]) message(err error) string {
	if apierrors.IsForbidden(err) {
		return s.Problem + "; " + s.Grant
	}
	return s.Problem
}

// Read returns the entries by the key of their object. The caller must not change the slices.
func (o *Optional[E]) Read() (map[string][]E, Access) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return maps.Clone(o.byObject), o.access
}

func (o *Optional[E]) stopWaiting() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.access == Unanswered {
		o.access = Failing
		o.Changed()
	}
}

// Fail records a failed list.
func (o *Optional[E]) Fail(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.refusals.Note(err)
	switch {
	case o.refusals.HaveLasted():
		o.access = Forbidden
	case o.access.IsSettled():
		return
	case apierrors.IsForbidden(err):
		o.access = Refused
	case apierrors.IsNotFound(err):
		o.access = Missing
	default:
		o.access = Failing
	}
	o.Changed()
}

// Reset implements [Sink].
func (o *Optional[E]) Reset(all map[string][]E) {
	byObject := map[string][]E{} // A map keeps its size after deletions, and most objects may have no entry.
	for key, entries := range all {
		if len(entries) > 0 {
			byObject[key] = entries
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.byObject = byObject
	o.access = Listed
	o.refusals.Note(nil)
	o.Changed()
}

// Put implements [Sink].
func (o *Optional[E]) Put(key string, entries []E) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if slices.Equal(o.byObject[key], entries) {
		return
	}
	delete(o.byObject, key)
	if len(entries) > 0 {
		o.byObject[key] = entries
	}
	o.Changed()
}

// Remove implements [Sink].
func (o *Optional[E]) Remove(key string) { o.Put(key, nil) }
