// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package concurrency

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelayDoublesUpToMaximumUntilReset(t *testing.T) {
	b := NewBackoff(time.Second, 5*time.Second)
	for range 2 {
		for i, want := range []time.Duration{1, 2, 4, 5, 5, 5} {
			if got := b.Next(); got != want*time.Second {
				t.Fatalf("delay %d is %s, want %s", i, got, want*time.Second)
			}
		}
		b.Reset()
	}
}

func TestWaitStopsWhenContextIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		b := NewBackoff(2*time.Second, time.Minute)
		start := time.Now()
		if err := b.Wait(ctx); err != nil || time.Since(start) != 2*time.Second {
			t.Fatalf("the first Wait returned %v after %s", err, time.Since(start))
		}
		if err := b.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != 3*time.Second {
			t.Fatalf("the second Wait returned %v after %s", err, time.Since(start))
		}
	})
}
