// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// interfaceState is a pod's interface and the progress of its steps. It is zero unless the interface is in its pod.
type interfaceState struct {
	podinterface.Interface
	// runs has the latest run of each step for the interface's present revision.
	runs [numSteps]run
}

// run is one run of a step on an interface.
type run struct {
	began time.Time
	// cancel is set while the step is running.
	cancel context.CancelFunc
	// final is true if the step has nothing left to do. failed is true once it has logged a failure.
	final, failed bool
}

func (s interfaceState) config() types.DeviceConfig {
	if s.Members == nil {
		return types.DeviceConfig{}
	}
	return s.Config()
}

// keysOf returns the keys that a change of the row affects. rows are all rows that may belong to the same bond.
func keysOf(row *tables.DRAAllocation, rows []*tables.DRAAllocation) []Key {
	keys := []Key{{Claim: row.ClaimUID}}
	if row.Attachment != nil && (row.Config.Bond != nil || row.Config.Joined != nil) {
		keys = append(keys, Key{Claim: row.ClaimUID, Interface: podinterface.Containing(row, rows).ID()})
	}
	return keys
}

// follow adopts the present state of the interface. A new revision cancels the running steps and starts over.
func (t *tracked) follow(i podinterface.Interface) {
	if i.Revision() != t.podInterface.Revision() {
		for _, r := range t.podInterface.runs {
			if r.cancel != nil {
				r.cancel()
			}
		}
		*t = tracked{}
	}
	if i.Revision() != (podinterface.Revision{}) {
		if !slices.Equal(i.Members, t.podInterface.Members) {
			t.podInterface.runs[StepFailOver].final = false // a member may have returned
		}
		t.podInterface.Interface = i
	}
}

// SetFailedMembers reports the bond members that cannot pass traffic. No bond fails over before the first call.
func (m *Manager) SetFailedMembers(devices sets.Set[string]) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.enabled[StepFailOver] && m.failedMembers.Equal(devices) {
		return
	}
	m.enabled[StepFailOver] = true
	m.failedMembers = devices
	for key, t := range m.tracked {
		if key.Rule == "" && t.podInterface.config().Bond != nil {
			t.schedule[StepFailOver] = timer{}
			t.podInterface.runs[StepFailOver].final = false
			m.tracked[key] = t
			m.queue.Add(key)
		}
	}
}

// startInterfaceStep runs a step outside the workers, because it waits for the network or for a slow attach. The key
// is queued again when the step ends.
func (m *Manager) startInterfaceStep(ctx context.Context, step Step, key Key, i podinterface.Interface) {
	ctx, cancel := context.WithCancel(ctx)
	m.mu.Lock()
	t := m.tracked[key]
	failed := m.failedMembers
	// A switch port with spanning tree drops the first probes, although the interface has a carrier.
	repeat := step == StepProbe && t.podInterface.runs[step].began.IsZero()
	t.podInterface.runs[step].began = m.Now()
	t.podInterface.runs[step].cancel = cancel
	m.tracked[key] = t
	m.mu.Unlock()

	end := m.running.Begin(fmt.Sprintf("step %s for %s", step, key))
	go panics.Guard(func() {
		defer end()
		defer cancel()
		final, err := m.runInterfaceStep(ctx, step, key, i, failed)
		if err != nil && ctx.Err() == nil && !t.podInterface.runs[step].failed {
			m.Logger.Warn("A step on a pod's interface has failed; will retry",
				"step", cmp.Or(key.Rule, step.String()), "interface", i.Name(), "pod", i.Stored().Pod(), "error", err)
		}
		m.enqueue(key, func(t *tracked) {
			if ctx.Err() != nil {
				return // the interface has a new revision
			}
			outdated := step == StepFailOver && !m.failedMembers.Equal(failed)
			r := &t.podInterface.runs[step]
			r.cancel = nil
			r.final = final && err == nil && !outdated && !repeat
			r.failed = err != nil
			if !outdated {
				t.schedule = t.schedule.afterAtMost(step, m.Now(), m.maxRetryDelay(step, key))
			}
		})
	})()
}

// maxRetryDelay returns the longest pause between two runs of the step.
func (m *Manager) maxRetryDelay(step Step, key Key) time.Duration {
	if step == StepRules {
		return cmp.Or(m.Executor.Rule(key.Rule).Traits().MaxRetryDelay, policies[step].limit)
	}
	return policies[step].limit
}

// runInterfaceStep runs one step. final is true if the step need not run again after a success.
func (m *Manager) runInterfaceStep(ctx context.Context, step Step, key Key, i podinterface.Interface,
	failed sets.Set[string],
) (final bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, executor.MoveTimeout)
	defer cancel()
	switch step {
	case StepFailOver: // The kernel may activate a failed member again, so the step repeats while there is one.
		hasFailed := func(member *tables.DRAAllocation) bool { return failed.Has(member.DeviceName) }
		return !slices.ContainsFunc(i.Present(), hasFailed), m.Executor.FailOver(ctx, i, failed)
	case StepRules:
		return false, m.Executor.UpdateRule(ctx, m.Executor.Rule(key.Rule), i)
	case StepLease:
		return false, m.Executor.MaintainLease(ctx, i)
	default:
		return m.Executor.ProbeAddresses(ctx, i)
	}
}
