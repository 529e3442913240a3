// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

// throttle rate-limits all writes. While the API server is unavailable, it also blocks the writes with exponential
// back-off.
type throttle struct {
	log     *slog.Logger
	limiter *rate.Limiter

	mu sync.Mutex // guards the fields below
	// backoff provides the delay after the next failure. No write starts before blockedUntil.
	backoff      *concurrency.Backoff
	blockedUntil time.Time
	down         bool
}

func newThrottle(log *slog.Logger, qps float64, burst int) *throttle {
	// The maximum delay is short, so that writes resume soon after an outage.
	delays := concurrency.NewBackoff(500*time.Millisecond, 10*time.Second)
	return &throttle{log: log, limiter: rate.NewLimiter(rate.Limit(qps), burst), backoff: delays}
}

// wait blocks until a write may start or ctx is canceled.
func (g *throttle) wait(ctx context.Context) error {
	for {
		g.mu.Lock()
		delay := time.Until(g.blockedUntil)
		g.mu.Unlock()
		if delay <= 0 {
			break
		}
		if !concurrency.Sleep(ctx, delay) {
			return ctx.Err()
		}
	}
	return g.limiter.Wait(ctx)
}

// report records the outcome of a write.
func (g *throttle) report(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !unavailable(err) {
		if g.down {
			g.log.Info("Kubernetes API answers again")
		}
		g.down = false
		g.blockedUntil = time.Time{}
		g.backoff.Reset()
		return
	}
	if time.Now().Before(g.blockedUntil) {
		return // Another write has already reported this outage.
	}
	delay := g.backoff.Next()
	g.blockedUntil = time.Now().Add(delay)
	if !g.down {
		g.log.Warn("Kubernetes API does not answer, trying again", "error", err, "retryAfter", delay.Round(time.Millisecond))
	}
	g.down = true
}

// unavailable reports whether an error means that the API server is down or overloaded, as opposed to refusing the
// request.
func unavailable(err error) bool {
	if err == nil {
		return false
	}
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		return true // The server did not respond.
	}
	return apierrors.IsServiceUnavailable(err) || apierrors.IsServerTimeout(err) || apierrors.IsTimeout(err) ||
		apierrors.IsTooManyRequests(err) || apierrors.IsInternalError(err)
}
