// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"sync"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
)

// stepsByPhase has, for each step, the phase of the agent's start in which the agent knows enough to run it safely.
func stepsByPhase() map[phase.Phase][]Step {
	return map[phase.Phase][]Step{
		// These steps look after running pods, so they do not wait for the API server.
		phase.Restored: {StepLease, StepProbe, StepRepair, StepRules},
		// An agent without a journal may have prepared a device that the journal has as a leftover.
		phase.Compared: {StepRelease, StepRecheck},
		phase.Serving:  {StepReleaseOrphan, StepReassign, StepForget},
	}
}

// FollowPhases enables each step when its phase is reached. It returns when the context ends.
func (m *Manager) FollowPhases(ctx context.Context, phases *phase.Tracker) {
	var waiting sync.WaitGroup
	for needed, steps := range stepsByPhase() {
		waiting.Go(panics.Guard(func() {
			if phases.Wait(ctx, needed) {
				m.Enable(steps...)
			}
		}))
	}
	waiting.Wait()
	<-ctx.Done()
}
