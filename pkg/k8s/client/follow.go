// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package client

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/go-logr/logr"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/cilium/networkdriver/pkg/k8s/client/relist"
	"github.com/cilium/networkdriver/pkg/logging"
)

// followBackoff is the delay between two attempts to list and watch.
var followBackoff = wait.Backoff{Duration: 500 * time.Millisecond, Factor: 2, Jitter: 0.5, Steps: 10, Cap: 15 * time.Second}

// ListWatcher lists and watches the objects of a kind that the options select.
type ListWatcher struct {
	List  func(context.Context, metav1.ListOptions) (runtime.Object, error)
	Watch func(context.Context, metav1.ListOptions) (watch.Interface, error)
}

// Follower watches a single named object. Its load on the API server does not grow with the number of objects.
//
// While the API server is unreachable or does not serve the resource, Follower reports no change, so the caller keeps
// the last known state. After a lost connection, it reads the object again.
type Follower[T runtime.Object] struct {
	Logger *slog.Logger
	// What names the object in log messages, such as "the node config".
	What     string
	Resource schema.GroupResource
	Name     string
	ListWatcher
	// Changed is called with the object after the first list and whenever the object may have changed, or with nil if
	// the object does not exist. It must not modify the object. Calls are never concurrent.
	Changed func(T)
	// Backoff is the delay between attempts to list and watch. The zero value selects a default.
	Backoff wait.Backoff
}

// Run follows the object until ctx is canceled. It is a Hive job and reports errors to health.
func (f *Follower[T]) Run(ctx context.Context, health cell.Health) error {
	r := Reflector{
		Logger: f.Logger, What: f.What, Resource: f.Resource, ListWatcher: f.ListWatcher, Backoff: f.Backoff,
		Selector: fields.OneTermEqualSelector(metav1.ObjectNameField, f.Name), Store: (*one[T])(f),
	}
	return r.Run(ctx, health)
}

// Reflector keeps a store in sync with the few objects that match a field selector. It otherwise behaves like a
// [Follower].
type Reflector struct {
	Logger   *slog.Logger
	What     string
	Resource schema.GroupResource
	ListWatcher
	Backoff  wait.Backoff
	Selector fields.Selector
	Store    cache.ReflectorStore
}

// Run keeps the store in sync until ctx is canceled.
func (f Reflector) Run(ctx context.Context, health cell.Health) error {
	backoff := f.Backoff
	if backoff == (wait.Backoff{}) {
		backoff = followBackoff
	}
	var failing logging.Problems[metav1.StatusReason]
	check := func(err error) {
		switch {
		case ctx.Err() != nil:
		case apierrors.IsResourceExpired(err), apierrors.IsGone(err): // The reflector recovers by listing again.
		case err == nil:
			health.OK("Watching")
			if failing.Solved() {
				f.Logger.Info("Watching " + f.What + " again")
			}
		default:
			message := "Cannot read " + f.What + ", trying again"
			if apierrors.IsNotFound(err) {
				message = fmt.Sprintf("Waiting for the CustomResourceDefinition %s to be installed", f.Resource)
			}
			health.Degraded(message, err)
			f.Logger.Log(ctx, failing.Level(apierrors.ReasonForError(err), slog.LevelWarn), message, "error", err)
		}
	}
	selector := f.Selector.String()
	requests := &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			options.FieldSelector = selector
			list, err := f.List(ctx, options)
			if err != nil {
				check(err)
			}
			return list, err
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			options.FieldSelector = selector
			w, err := f.Watch(ctx, options)
			check(err)
			return w, err
		},
	}
	// Silence the reflector, because check already logs each error once, to the right logger.
	silent := klog.Logger(logr.Discard())
	source := relist.AfterLoss(cache.ToListWatcherWithWatchListSemantics(requests, listFirst{}))
	cache.NewReflectorWithOptions(source, nil, f.Store,
		cache.ReflectorOptions{Name: f.What, Logger: &silent, Backoff: &backoff},
	).RunWithContext(klog.NewContext(ctx, silent))
	return nil
}

// listFirst makes the reflector list before it watches. For a short list, listing is simpler than streaming.
type listFirst struct{}

// IsWatchListSemanticsUnSupported tells client-go not to stream the initial list.
func (listFirst) IsWatchListSemanticsUnSupported() bool { return true }

// one is a reflector store that passes a single object to [Follower.Changed].
type one[T runtime.Object] Follower[T]

var _ cache.ReflectorStore = (*one[*metav1.PartialObjectMetadata])(nil)

func (o *one[T]) Add(object any) error    { return o.Update(object) }
func (o *one[T]) Update(object any) error { o.Changed(object.(T)); return nil }
func (o *one[T]) Delete(any) error        { o.Changed(*new(T)); return nil }
func (o *one[T]) Resync() error           { return nil }

func (o *one[T]) Replace(objects []any, _ string) error {
	if len(objects) == 0 {
		return o.Delete(nil)
	}
	return o.Update(objects[0])
}
