// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package concurrency has the building blocks for goroutines that wait: delays, locks by key, values that can be watched,
// and a set of running operations.
package concurrency

import (
	"context"
	"math"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// Backoff is a delay that doubles after each use, up to a maximum. It has no jitter, so tests that use a fake clock are
// repeatable. A Backoff is not safe for concurrent use. For retries by key, use client-go's workqueue.
type Backoff struct {
	initial, current wait.Backoff
}

// NewBackoff returns a Backoff whose first delay is minDelay and whose delays never exceed maxDelay.
func NewBackoff(minDelay, maxDelay time.Duration) *Backoff {
	b := wait.Backoff{Duration: min(minDelay, maxDelay), Factor: 2, Cap: maxDelay, Steps: math.MaxInt}
	return &Backoff{initial: b, current: b}
}

// Next returns the current delay and doubles the following one.
func (b *Backoff) Next() time.Duration { return b.current.Step() }

// Reset makes the next delay the minimum again. Call it after a success.
func (b *Backoff) Reset() { b.current = b.initial }

// Wait sleeps for the next delay. It returns the context's error if the context is done first.
func (b *Backoff) Wait(ctx context.Context) error {
	Sleep(ctx, b.Next())
	return ctx.Err()
}
