// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package concurrency

import (
	"context"
	"time"
)

// Follow calls apply with the present value, and again after each change, until the context ends. The function get
// returns the value, and a channel that is closed when it changes.
func Follow[T any](ctx context.Context, get func() (T, <-chan struct{}), apply func(T)) {
	for {
		value, changed := get()
		apply(value)
		if !Wait(ctx, changed) {
			return
		}
	}
}

// OnChange calls react after each notification, until the context ends. Notifications during a call cause one more call.
func (s *Signal) OnChange(ctx context.Context, react func()) {
	changed := s.Changed()
	for Wait(ctx, changed) {
		changed = s.Changed()
		react()
	}
}

// Repeat calls work at once, and again after each pause, until the context ends.
func Repeat(ctx context.Context, pause time.Duration, work func()) {
	work()
	for Sleep(ctx, pause) {
		work()
	}
}
