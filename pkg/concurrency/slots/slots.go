// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package slots limits concurrent work, and lets work that has to wait for something else leave its slot to others.
package slots

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"
)

type releaseKey struct{}

// Take waits for a slot. The slot is held until release is called, or [Leave] with the returned context.
func Take(ctx context.Context, slots *semaphore.Weighted) (_ context.Context, release func(), _ error) {
	if err := slots.Acquire(ctx, 1); err != nil {
		return nil, nil, err
	}
	release = sync.OnceFunc(func() { slots.Release(1) })
	return context.WithValue(ctx, releaseKey{}, release), release, nil
}

// Leave releases the context's slot, if it has one. The rest of the work runs without a slot.
func Leave(ctx context.Context) {
	if release, ok := ctx.Value(releaseKey{}).(func()); ok {
		release()
	}
}
