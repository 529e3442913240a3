// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import (
	"context"
	"sync"
	"time"
)

// lockShare is the share of time for which the hooks of all pods together may wait. The runtime holds one lock during
// each hook, so every wait delays all pods of the node. In any period, the hooks wait for at most one hook's timeout
// plus this share of the period.
const lockShare = 0.25

// earlyGateTime is the part of a hook's time that is kept for opening the gates of a slow attach early.
const earlyGateTime = 200 * time.Millisecond

// budget is a leaky bucket of the time that hooks have waited. The runtime runs one hook at a time, so a wait is
// counted when it ends.
type budget struct {
	mu sync.Mutex // guards emptyAt
	// emptyAt is when past waits no longer count.
	emptyAt time.Time
}

// used returns how much of the past waits still counts.
func (b *budget) used() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Duration(lockShare * float64(max(time.Until(b.emptyAt), 0)))
}

// count adds a wait that began at the given time and has just ended.
func (b *budget) count(began time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.emptyAt = began.Add(max(b.emptyAt.Sub(began), 0) + time.Duration(float64(time.Since(began))/lockShare))
}

// maxWait returns how long the present hook may wait.
func (h *Hooks) maxWait() time.Duration { return max(h.hookTimeout()-h.budget.used(), 0) }

// await is the only place in which a hook waits. Work that outlasts maxWait or the context continues in the
// background, and the function late gets its result.
func (h *Hooks) await(ctx context.Context, what string, maxWait time.Duration, work func() error, late func(error),
) (finished bool, err error) {
	defer h.budget.count(time.Now())
	return h.running.Await(ctx, what, maxWait, work, late)
}
