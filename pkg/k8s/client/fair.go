// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package client

import (
	"context"
	"maps"
	"sync"

	"golang.org/x/time/rate"
	"k8s.io/client-go/util/flowcontrol"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

type namespaceKey struct{}

// OnBehalfOf returns a context whose requests a [FairLimiter] counts against the namespace.
func OnBehalfOf(ctx context.Context, namespace string) context.Context {
	return context.WithValue(ctx, namespaceKey{}, namespace)
}

// FairLimiter is a rate limit that no namespace can use up. Each namespace has a small allowance, which comes from a
// reserve of the same size as the limit. Beyond their allowances, namespaces take turns at the limit itself.
type FairLimiter struct {
	flowcontrol.RateLimiter
	reserve *rate.Limiter
	queues  concurrency.KeyLocks[string]

	mu         sync.Mutex // guards the maps
	allowances map[string]*rate.Limiter
	waiting    map[string]int
}

// NewFairLimiter returns a limiter that admits at most twice the rate, for all namespaces together.
func NewFairLimiter(qps float32, burst int) *FairLimiter {
	return &FairLimiter{
		RateLimiter: flowcontrol.NewTokenBucketRateLimiter(qps, burst),
		reserve:     rate.NewLimiter(rate.Limit(qps), burst), allowances: map[string]*rate.Limiter{},
		waiting: map[string]int{},
	}
}

// Wait implements [flowcontrol.RateLimiter].
func (l *FairLimiter) Wait(ctx context.Context) error {
	namespace, _ := ctx.Value(namespaceKey{}).(string)
	if (l.allowance(namespace).Allow() || l.canBorrow(namespace)) && l.reserve.Allow() {
		return nil
	}
	l.countWaiting(namespace, 1)
	defer l.countWaiting(namespace, -1)
	leaveQueue, err := l.queues.Lock(ctx, namespace)
	if err != nil {
		return err
	}
	defer leaveQueue()
	return l.RateLimiter.Wait(ctx)
}

// canBorrow reports whether a namespace may exceed its allowance: it has no queued request, and the reserve is over half
// full. It then need not wait behind a namespace whose requests never stop.
func (l *FairLimiter) canBorrow(namespace string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waiting[namespace] == 0 && l.reserve.Tokens() > float64(l.reserve.Burst())/2
}

func (l *FairLimiter) countWaiting(namespace string, change int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting[namespace] += change
	if l.waiting[namespace] == 0 {
		delete(l.waiting, namespace)
	}
}

func (l *FairLimiter) allowance(namespace string) *rate.Limiter {
	// shares is how many busy namespaces it takes to empty the reserve.
	const shares = 5
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.allowances[namespace] == nil {
		maps.DeleteFunc(l.allowances, func(_ string, a *rate.Limiter) bool { return a.Tokens() >= float64(a.Burst()) })
		l.allowances[namespace] = rate.NewLimiter(l.reserve.Limit()/shares, l.reserve.Burst()/shares)
	}
	return l.allowances[namespace]
}
