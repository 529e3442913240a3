// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package concurrency

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFollowMissesNoChangeDuringACall(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var value Watchable[int]
	var seen []int
	Follow(ctx, value.Get, func(n int) {
		seen = append(seen, n)
		if n < 2 {
			value.Set(n + 1)
		} else {
			cancel()
		}
	})
	require.Equal(t, []int{0, 1, 2}, seen)
}

func TestRepeatBeginsWithoutAPause(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	calls := 0
	Repeat(ctx, time.Hour, func() {
		calls++
		cancel()
	})
	require.Equal(t, 1, calls)
}
