// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package relist makes a reflector list again after a lost connection.
//
// client-go resumes a broken watch at its last resource version. If etcd was restored in the meantime, that version is
// in the future or belongs to another history. The API server accepts it, and the watch silently misses changes.
package relist

import (
	"context"
	"math/rand/v2"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

const (
	// maxGap is how far the start of a watch may be from the planned end of the previous one. No restore is that quick.
	maxGap = 5 * time.Second
	// maxJitter adds to the reflector's own backoff, because all nodes lose their connections at the same moment.
	maxJitter = 2 * time.Second
)

// AfterLoss wraps the source of one reflector. A watch may follow only a list, or a watch that has just reached its
// timeout. Each list is a consistent read.
func AfterLoss(source cache.ListerWatcher) cache.ListerWatcher {
	c := &continuity{source: cache.ToListerWatcherWithContext(source)}
	return cache.ToListWatcherWithWatchListSemantics(
		&cache.ListWatch{ListWithContextFunc: c.list, WatchFuncWithContext: c.watch}, source)
}

// NewInformer is [cache.NewSharedIndexInformer] with [AfterLoss].
func NewInformer(source cache.ListerWatcher, kind runtime.Object, resync time.Duration, indexers cache.Indexers,
) cache.SharedIndexInformer {
	return cache.NewSharedIndexInformer(AfterLoss(source), kind, resync, indexers)
}

// Notifying returns a list function that calls reconnected after each success but the first.
func Notifying(list cache.ListWithContextFunc, reconnected func()) cache.ListWithContextFunc {
	listed := false
	return func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		found, err := list(ctx, options)
		if err == nil && listed {
			reconnected()
		}
		listed = listed || err == nil
		return found, err
	}
}

// continuity needs no lock, because a reflector makes one call at a time.
type continuity struct {
	source cache.ListerWatcherWithContext
	// current is true from a list, or from a watch that the server has put off, until the next watch.
	current bool
	// timeout is when the last watch was to end. It is zero after a failure.
	timeout time.Time
}

func (c *continuity) list(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
	options.ResourceVersion = ""
	found, err := c.source.ListWithContext(ctx, options)
	c.current = err == nil
	return found, err
}

func (c *continuity) watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	streamsList := ptr.Deref(options.SendInitialEvents, false)
	if streamsList {
		options.ResourceVersion = ""
	}
	missesNothing := func() bool { return streamsList || c.current || time.Since(c.timeout).Abs() <= maxGap }
	if !missesNothing() {
		return nil, expire(ctx)
	}
	var dialed atomic.Bool
	trace := &httptrace.ClientTrace{ConnectStart: func(_, _ string) { dialed.Store(true) }}
	w, err := c.source.WatchWithContext(httptrace.WithClientTrace(ctx, trace), options)
	// The client retries by itself. On its old connection, a late answer only means that the server is busy.
	lost := dialed.Load() && !missesNothing()
	switch {
	case apierrors.IsTooManyRequests(err) && !lost: // A list would add to the server's load.
		c.current = true
		return nil, err
	case err != nil:
		c.current = false
		c.timeout = time.Time{}
		return nil, err
	case lost:
		w.Stop()
		return nil, expire(ctx)
	}
	c.current = false
	c.timeout = time.Now().Add(time.Duration(ptr.Deref(options.TimeoutSeconds, 0)) * time.Second)
	return w, nil
}

// expire returns the error after which a reflector lists.
func expire(ctx context.Context) error {
	concurrency.Sleep(ctx, rand.N(maxJitter))
	return apierrors.NewResourceExpired("the connection to the API server was lost")
}
