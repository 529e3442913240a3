// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package runner

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/stretchr/testify/require"
)

// TestRestartDelays checks that the pause between terms doubles up to the limit, starts again after a long term, and
// that Restart returns when its context is canceled.
func TestRestartDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		health, _ := cell.NewSimpleHealth()

		var pauses []float64
		ended := time.Now()
		Restart(ctx, slog.New(slog.DiscardHandler), health, func(context.Context, cell.Health) error {
			pauses = append(pauses, time.Since(ended).Seconds())
			switch len(pauses) {
			case 5:
				time.Sleep(time.Minute)
			case 7:
				cancel()
			}
			ended = time.Now()
			return errors.New("leader election lost")
		})
		require.Equal(t, []float64{0, 1, 2, 4, 5, 1, 2}, pauses)
	})
}
