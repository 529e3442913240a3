// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

const (
	// addressTimeout is how long kubelet's call waits for an IP address to become free.
	addressTimeout = 30 * time.Second
	// firstAddressWait and lastAddressWait bound the pauses between the attempts.
	firstAddressWait, lastAddressWait = time.Second, 4 * time.Second
)

// addressWait paces the attempts of one call of kubelet.
//
// A retry needs one of the [retryLimiter], and one that fails keeps the turn for lastAddressWait. More waiting pods
// therefore cause no more retries. Those would delay all pods: each lists networks and policies, and the API server
// delays a list by up to 100 ms if it has just served another.
type addressWait struct {
	limiter   *retryLimiter
	namespace string
	until     time.Time
	delays    *concurrency.Backoff
	// leaveQueue is nil except during a retry.
	leaveQueue func()
}

// waiters names the claims that share turns.
type waiters struct{ namespace, network string }

// retryLimiter gives a namespace [maxClaims] turns in each network, so that a full network leaves turns for its others.
// It gets twice as many in all, because a tenant with live NADs can have any number of networks.
type retryLimiter struct {
	inNetwork   concurrency.KeyLocks[waiters]
	inNamespace concurrency.KeyLocks[string]
}

func newRetryLimiter() *retryLimiter {
	return &retryLimiter{concurrency.KeyLocks[waiters]{Holders: maxClaims}, concurrency.KeyLocks[string]{Holders: 2 * maxClaims}}
}

func (t *retryLimiter) take(ctx context.Context, w waiters) (end func(), err error) {
	endInNetwork, err := t.inNetwork.Lock(ctx, w)
	if err != nil {
		return nil, err
	}
	endInNamespace, err := t.inNamespace.Lock(ctx, w.namespace)
	if err != nil {
		endInNetwork()
		return nil, err
	}
	return func() { endInNamespace(); endInNetwork() }, nil
}

func (m *Manager) newAddressWait(namespace string) *addressWait {
	return &addressWait{
		limiter: m.retryLimiter, namespace: namespace, until: time.Now().Add(addressTimeout),
		delays: concurrency.NewBackoff(firstAddressWait, lastAddressWait),
	}
}

// next waits after an attempt that got no address from the network. It returns false if there is no time for another.
func (w *addressWait) next(ctx context.Context, network string) bool {
	if w.leaveQueue != nil {
		time.AfterFunc(lastAddressWait, panics.Guard(w.leaveQueue))
		w.leaveQueue = nil
	}
	if delay := w.delays.Next(); delay > time.Until(w.until) || !concurrency.Sleep(ctx, delay) {
		return false
	}
	ctx, cancel := context.WithDeadline(ctx, w.until)
	defer cancel()
	var err error
	w.leaveQueue, err = w.limiter.take(ctx, waiters{w.namespace, network})
	return err == nil
}

// end follows the last attempt.
func (w *addressWait) end() {
	if w.leaveQueue != nil {
		w.leaveQueue()
	}
}
