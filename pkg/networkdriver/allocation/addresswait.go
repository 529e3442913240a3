// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package allocation

import (
	"context"
	"errors"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency/backoff"
	"github.com/cilium/networkdriver/pkg/concurrency/keylock"
	"github.com/cilium/networkdriver/pkg/concurrency/pause"
	"github.com/cilium/networkdriver/pkg/networkdriver/ipam"
)

const (
	// addressPatience is how long kubelet's call waits for an IP address to become free.
	addressPatience = 30 * time.Second
	// firstAddressWait and lastAddressWait bound the pauses between the attempts.
	firstAddressWait, lastAddressWait = time.Second, 4 * time.Second
)

// line names the claims of a namespace that wait for the same full network. Only the first of them tries again. Each
// attempt lists networks and policies, and the API server delays a list by up to 100 ms if it has just served another.
type line struct{ namespace, network string }

// addressWait paces the attempts of one call of kubelet.
type addressWait struct {
	lines     *keylock.Locks[line]
	namespace string
	until     time.Time
	delays    *backoff.Backoff
	// endTurn is set while the claim is the first in the line for network.
	endTurn func()
	network string
}

func (m *Manager) newAddressWait(namespace string) *addressWait {
	return &addressWait{
		lines: &m.lines, namespace: namespace, until: time.Now().Add(addressPatience),
		delays: backoff.New(firstAddressWait, lastAddressWait),
	}
}

// next waits until another attempt is due after the failure. It returns false if there is none.
func (w *addressWait) next(ctx context.Context, failure error) bool {
	due := time.Now().Add(w.delays.Next())
	if due.After(w.until) {
		return false
	}
	full, isFull := errors.AsType[ipam.FullError](failure)
	if full.Network != w.network {
		w.leave()
	}
	if isFull && w.endTurn == nil {
		patient, cancel := context.WithDeadline(ctx, w.until)
		defer cancel()
		// A claim whose turn never comes still makes a last attempt, because it may have other addresses to choose from.
		w.endTurn, _ = w.lines.Lock(patient, line{w.namespace, full.Network})
		w.network = full.Network
	}
	return pause.For(ctx, time.Until(due))
}

// leave lets the next claim in the line try at once.
func (w *addressWait) leave() {
	if w.endTurn != nil {
		w.endTurn()
	}
	w.endTurn, w.network = nil, ""
}
