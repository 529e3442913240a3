// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"errors"
	"sync"

	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodestatus"
)

const lockJob = "node-lock"

// nodeLock keeps the agent idle while another one runs on the node, such as the same driver inside Cilium.
type nodeLock struct {
	journal *journal.Journal
	// alone is closed once no other agent runs. held is closed once the session's journal has the lock. An agent that
	// cannot write to the journal's directory is alone without the lock, so that it can report that.
	alone, held chan struct{}
	setAlone    func()
	// problem is why the agent does not have the lock, or "".
	problem concurrency.Watchable[string]
}

func newNodeLock(j *journal.Journal) *nodeLock {
	l := &nodeLock{journal: j, alone: make(chan struct{}), held: make(chan struct{})}
	l.setAlone = sync.OnceFunc(func() { close(l.alone) })
	return l
}

// holdLock takes the node's lock, and keeps it until the agent stops.
func (a *agent) holdLock(ctx context.Context, health cell.Health) error {
	l := a.lock
	unlock, err := l.journal.Lock(ctx, func(problem string) {
		l.problem.Set(problem)
		if problem != "" {
			a.reportIdle(health, problem)
		}
	})
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return nil
	case journal.IsLocked(a.Config.JournalDir):
		a.reportIdle(health, "another agent is running on this node, and this one cannot "+err.Error())
		return err
	default:
		l.problem.Set("cannot " + err.Error())
		l.setAlone()
		return err
	}
	health.OK("Locked")
	l.setAlone()
	if wait(ctx, a.started) {
		defer journal.MoveLock(l.journal, a.session.journal)()
		close(l.held)
		<-ctx.Done()
	}
	unlock()
	return nil
}

// reportIdle reports another agent everywhere but in the NodeConfig, whose status belongs to that agent.
func (a *agent) reportIdle(health cell.Health, message string) {
	if isClosed(a.lock.alone) {
		return
	}
	health.Degraded("Waiting for another agent to exit", errors.New(message))
	a.notReady.Store(&nodestatus.Problem{Reason: nodestatus.ReasonRestoring, Message: message})
	a.events.WarnNode(nodestatus.ReasonOtherAgent, message)
}

// job returns a job that starts once no other agent runs, and is restarted after each failure until the agent stops.
func (a *agent) job(name string, run job.OneShotFunc) job.Job {
	return a.supervised(name, func(ctx context.Context, health cell.Health) error {
		if !wait(ctx, a.lock.alone) {
			return nil
		}
		return run(ctx, health)
	})
}

// repairJob returns a job that runs periodically once no other agent runs.
func (a *agent) repairJob(name string, repair job.TimerFunc) job.Job {
	return job.Timer(name, panics.Guard(func(ctx context.Context) error {
		if !isClosed(a.lock.alone) {
			return nil
		}
		return repair(ctx)
	}), repairInterval)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
