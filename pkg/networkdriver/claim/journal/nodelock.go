// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"context"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
)

// NodeLock keeps the agent idle while another one runs on the node, such as the same driver inside Cilium.
type NodeLock struct {
	journal *Journal
	phases  *phase.Tracker
	// Problem is why the agent does not have the lock, or "".
	Problem concurrency.Watchable[string]
}

// NewNodeLock returns a lock in the directories of the journal. It completes the phases Alone and Locked.
func NewNodeLock(j *Journal, phases *phase.Tracker) *NodeLock {
	return &NodeLock{journal: j, phases: phases}
}

// Hold keeps the node's lock until the context ends, and calls reportIdle while another agent has it. The agent takes
// the lock before it knows the driver's name. Once the session exists, Hold moves the lock to the journal from named.
func (l *NodeLock) Hold(ctx context.Context, health cell.Health, reportIdle func(cell.Health, string),
	named func() *Journal,
) error {
	unlock, err := l.journal.Lock(ctx, func(problem string) {
		l.Problem.Set(problem)
		if problem != "" {
			reportIdle(health, problem)
		}
	})
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return nil
	case IsLocked(l.journal.Dir):
		reportIdle(health, "another agent is running on this node, and this one cannot "+err.Error())
		return err
	default:
		l.Problem.Set("cannot " + err.Error())
		l.phases.Complete(phase.Alone)
		return err
	}
	health.OK("Locked")
	l.phases.Complete(phase.Alone)
	if l.phases.Wait(ctx, phase.Started) {
		to := named()
		to.swapLocks(l.journal.swapLocks(nil))
		defer func() { closeAll(to.swapLocks(nil)) }()
		l.phases.Complete(phase.Locked)
		<-ctx.Done()
	}
	unlock()
	return nil
}
