// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package phase names the phases of the agent's start, and has their order. Each job and each step of the claim queue
// states the phase that it needs, and waits for nothing else of the start.
//
//	Launched -> Alone -> Started -> Locked -> Restored -> Configured -> Discovered -> Connected -> Serving
//	                                              |                                                   ^
//	                                              +--------------------> Compared --------------------+
//
// Compared is apart from the other phases, because it alone needs the API server. Running pods are thus looked after
// while that server is unreachable, and a node without a container runtime can still be checked.
//
// A phase is never left. It says nothing about a single device: one that the agent has yet to find in its pod has the
// state Unlocated in the allocation table.
package phase

import (
	"context"
	"slices"
	"sync"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

// Phase is a point in the agent's start. Every phase comes after the phases that it needs.
type Phase uint8

const (
	// Launched means that the process runs.
	Launched Phase = iota
	// Alone means that no other agent runs on the node. An agent that cannot write to the journal's directory is alone
	// without the lock, so that it can report that.
	Alone
	// Started means that the driver's name is known, and that the session exists.
	Started
	// Locked means that the session's journal has the node's lock.
	Locked
	// Restored means that the allocation table has the devices of the journal.
	Restored
	// Configured means that the device managers have their first configuration.
	Configured
	// Discovered means that every enabled device manager has reported its devices.
	Discovered
	// Connected means that the container runtime has listed its sandboxes.
	Connected
	// Compared means that the restored devices have been compared with the claims. Until then, the table can lack a
	// device that the journal has lost, and can have one whose claim is deleted.
	Compared
	// Serving means that the agent knows enough to prepare claims, and to take devices from pods that are gone.
	Serving

	count
)

// needs returns the phases that directly precede the phase.
func (p Phase) needs() []Phase {
	switch p {
	case Launched:
		return nil
	case Compared:
		return []Phase{Restored}
	case Serving:
		return []Phase{Connected, Compared}
	default:
		return []Phase{p - 1}
	}
}

// Tracker knows how far the agent's start has come. Any goroutine may use it.
type Tracker struct {
	mu        sync.Mutex // guards completed and the closing of the channels
	completed [count]bool
	reached   [count]chan struct{}
}

// NewTracker returns a tracker in the phase Launched.
func NewTracker() *Tracker {
	t := &Tracker{}
	for p := range count {
		t.reached[p] = make(chan struct{})
	}
	t.Complete(Launched, Serving) // These have no work of their own.
	return t
}

// Complete records that the work of the phases is done. A phase is reached once the phases before it are reached too.
func (t *Tracker) Complete(phases ...Phase) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range phases {
		t.completed[p] = true
	}
	isAhead := func(p Phase) bool { return !t.Has(p) }
	for p := range count {
		if t.completed[p] && isAhead(p) && !slices.ContainsFunc(p.needs(), isAhead) {
			close(t.reached[p])
		}
	}
}

// Reached returns a channel that is closed once the phase is reached.
func (t *Tracker) Reached(p Phase) <-chan struct{} { return t.reached[p] }

// Has reports whether the phase is reached.
func (t *Tracker) Has(p Phase) bool { return concurrency.IsClosed(t.reached[p]) }

// Wait waits for the phase. It returns false if the context ends first.
func (t *Tracker) Wait(ctx context.Context, p Phase) bool { return concurrency.Wait(ctx, t.reached[p]) }
