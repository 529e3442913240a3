// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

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
