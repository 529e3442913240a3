// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package concurrency

import (
	"context"
	"sync"
)

// KeyLocks are locks by key. Holders of different keys do not wait for each other, and a key that nobody holds costs
// nothing. A lock may be held during I/O, because waiters give up with their context. The zero value is ready to use.
type KeyLocks[K comparable] struct {
	// Holders is how many callers may hold a key at once, if more than one.
	Holders int

	mu    sync.Mutex // guards locks and the user counts in it
	locks map[K]*lock
}

type lock struct {
	held  chan struct{} // has a token for each holder
	users int           // holders and waiters
}

// Lock waits until the key is free. If the context ends first, or has already ended, Lock returns the context's cause.
func (l *KeyLocks[K]) Lock(ctx context.Context, key K) (unlock func(), err error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	l.mu.Lock()
	if l.locks == nil {
		l.locks = map[K]*lock{}
	}
	k := l.locks[key]
	if k == nil {
		k = &lock{held: make(chan struct{}, max(l.Holders, 1))}
		l.locks[key] = k
	}
	k.users++
	l.mu.Unlock()

	leave := func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		k.users--
		if k.users == 0 {
			delete(l.locks, key)
		}
	}
	select {
	case k.held <- struct{}{}:
		return func() { <-k.held; leave() }, nil
	case <-ctx.Done():
		leave()
		return nil, context.Cause(ctx)
	}
}
