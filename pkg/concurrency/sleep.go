// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package concurrency

import (
	"context"
	"time"
)

// Sleep sleeps for d and returns true. It returns false as soon as the context is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// Wait waits until the channel is closed. It returns false if the context ends first.
func Wait(ctx context.Context, closed <-chan struct{}) bool {
	select {
	case <-closed:
		return true
	case <-ctx.Done():
		return false
	}
}

// IsClosed reports whether the channel is closed. A nil channel is not.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
