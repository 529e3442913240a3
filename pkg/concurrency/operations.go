// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package concurrency

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// Operations is a set of running operations. The zero value is ready to use.
type Operations struct {
	mu      sync.Mutex // guards the fields below
	next    int
	current map[int]operation
	idle    chan struct{} // closed when the last operation ends; nil when nobody waits
}

type operation struct {
	key   any
	what  string
	start time.Time
}

// Begin records the start of an operation and returns the function that records its end.
func (o *Operations) Begin(what string) (end func()) { return o.BeginWithKey(nil, what) }

// BeginWithKey is [Operations.Begin] for an operation that [Operations.Has] finds by its key, which must be comparable.
func (o *Operations) BeginWithKey(key any, what string) (end func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.current == nil {
		o.current = map[int]operation{}
	}
	id := o.next
	o.next++
	o.current[id] = operation{key, what, time.Now()}
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.current, id)
		if len(o.current) == 0 && o.idle != nil {
			close(o.idle)
			o.idle = nil
		}
	}
}

// Await runs work as an operation in its own goroutine and returns its result. If work outlasts maxWait or the
// context, Await returns false and work continues in the background. The function late then gets the result.
func (o *Operations) Await(ctx context.Context, what string, maxWait time.Duration, work func() error, late func(error),
) (finished bool, err error) {
	result := make(chan error)
	gaveUp := make(chan struct{})
	end := o.Begin(what)
	go panics.Guard(func() {
		defer end()
		err := work()
		select {
		case result <- err:
		case <-gaveUp:
			late(err)
		}
	})()
	timer := time.NewTimer(maxWait)
	defer timer.Stop()
	select {
	case err := <-result:
		return true, err
	case <-timer.C:
	case <-ctx.Done():
	}
	close(gaveUp)
	return false, nil
}

// Wait returns when no operation is running.
func (o *Operations) Wait() {
	o.mu.Lock()
	if len(o.current) == 0 {
		o.mu.Unlock()
		return
	}
	if o.idle == nil {
		o.idle = make(chan struct{})
	}
	idle := o.idle
	o.mu.Unlock()
	<-idle
}

// Has reports whether an operation with this key is running.
func (o *Operations) Has(key any) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, op := range o.current {
		if op.key == key {
			return true
		}
	}
	return false
}

// OlderThan describes an operation that has been running for longer than limit. It returns "" if there is none.
func (o *Operations) OlderThan(limit time.Duration) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, op := range o.current {
		if age := time.Since(op.start); age > limit {
			return fmt.Sprintf("%s has been running for %s", op.what, age.Round(time.Second))
		}
	}
	return ""
}
