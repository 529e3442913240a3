// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package runner runs all controllers of the operator in one leader-elected controller-runtime manager.
//
// A manager cannot be started twice, and it stops when it loses its lease, for example during an API server outage.
// Instead of exiting the process, the operator builds a new manager. The lifetime of one manager is called a term.
package runner

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

// The pause between two terms grows from minRestartDelay to maxRestartDelay. A longer term resets it.
const minRestartDelay, maxRestartDelay = time.Second, 5 * time.Second

// errEnded stands for a term's missing error, because Cilium's module health panics without one.
var errEnded = errors.New("the term ended without an error")

// Restart calls term again each time it returns, until ctx is canceled. It reports the error of each term to health.
func Restart(ctx context.Context, log *slog.Logger, health cell.Health, term func(context.Context, cell.Health) error) {
	delays := concurrency.NewBackoff(minRestartDelay, maxRestartDelay)
	for {
		start := time.Now()
		err := term(ctx, health)
		if err == nil {
			err = errEnded
		}
		if ctx.Err() != nil {
			return
		}
		if time.Since(start) > maxRestartDelay {
			delays.Reset()
		}
		delay := delays.Next()
		if errors.Is(err, errNowServed) {
			log.Info("Starting over", "after", delay, "reason", err)
		} else {
			log.Warn("Starting over", "after", delay, "error", err)
			health.Degraded("Starting over", err)
		}
		if !concurrency.Sleep(ctx, delay) {
			return
		}
	}
}
