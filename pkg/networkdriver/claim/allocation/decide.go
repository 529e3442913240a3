// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"slices"
	"time"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dhcp"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// This file decides which background step a claim needs next, and when. For example, kubelet has a claim prepared at
// 12:00:00, and the pod's sandbox is slow to come:
//
//  1. The claim is in PhasePrepared, so it needs StepReassign and StepReleaseOrphan. decide schedules them for 12:00:01
//     and 12:00:30, and asks to be called again in one second.
//  2. At 12:00:01, decide returns StepReassign, which finds no sandbox. The step is due again after 2 seconds, then
//     after 4 and 8, and from then on every 10.
//  3. At 12:00:05, the runtime creates the sandbox and the devices are attached. The claim needs neither step any more,
//     so decide returns an empty schedule.

// Phase is where a claim is in its life cycle. The package comment has the state machine.
type Phase int

const (
	// PhaseAbsent means that the node knows nothing about the claim.
	PhaseAbsent Phase = iota
	// PhasePrepared means that the devices are set up and none is in a sandbox.
	PhasePrepared
	// PhaseAttached means that a device is in a sandbox.
	PhaseAttached
	// PhaseReleasing means that the release of a device has begun and has not succeeded yet.
	PhaseReleasing
	// PhaseReleased means that the devices are released while kubelet still believes that the claim is prepared.
	// Kubelet would not call Prepare for the claim's next pod, so the agent has to prepare the claim by itself.
	PhaseReleased
	// PhaseUnprepared means that the answer to a successful Unprepare may still be on its way to kubelet.
	PhaseUnprepared
	// PhaseQuarantined means that a device's journal entry cannot be restored.
	PhaseQuarantined
)

// Step is background work on one claim or on one of its interfaces. When several steps are due, the one that is
// declared first runs first.
type Step int

const (
	noStep Step = iota
	// StepForget clears the needs-reprepare marker once kubelet must have received the answer to Unprepare.
	StepForget
	// StepRepair corrects drift that the periodic scan has found.
	StepRepair
	// StepRelease retries the release of Releasing devices.
	StepRelease
	// StepReassign attaches devices to a pod that waits for them, and prepares the claim for that pod if necessary.
	StepReassign
	// StepReleaseOrphan releases a claim that is no longer reserved for any pod, if kubelet does not unprepare it.
	StepReleaseOrphan
	// StepRecheck tries again to restore a quarantined device.
	StepRecheck
	// StepFailOver moves a bond's traffic off its failed members, and back to those that work again.
	StepFailOver
	// StepRules brings one of the rules of package podtraffic up to date on an interface.
	StepRules
	// StepLease renews an interface's DHCP lease, removes one that has ended, or obtains a new one.
	StepLease
	// StepProbe looks for other hosts that have an interface's addresses.
	StepProbe
	numSteps
)

// answerTime is longer than the answer to Unprepare takes to reach kubelet.
const answerTime = 10 * time.Second

// policies has the timing of each step. The field first is the delay before the first attempt, and retry is the delay
// between attempts, which doubles up to limit.
var policies = [numSteps]struct {
	name                string
	first, retry, limit time.Duration
}{
	StepForget:        {name: "forget"},
	StepRepair:        {name: "repair"},
	StepRelease:       {"release", 0, time.Second, time.Minute},
	StepReassign:      {"reassign", time.Second, 2 * time.Second, 10 * time.Second},
	StepReleaseOrphan: {"release-orphan", 30 * time.Second, time.Minute, 10 * time.Minute},
	StepRecheck:       {"recheck", 10 * time.Second, 20 * time.Second, 10 * time.Minute},
	StepFailOver:      {"fail-over", 0, time.Second, 10 * time.Second},
	StepRules:         {"rules", 0, 100 * time.Millisecond, time.Minute},
	StepLease:         {"lease", 0, 2 * time.Second, 30 * time.Second},
	StepProbe:         {"probe", 0, 35 * time.Second, time.Minute},
}

func (s Step) String() string { return policies[s].name }

// timer is when a step runs next. The zero value means that the step is not scheduled.
type timer struct {
	due time.Time
	// delay is the pause after the step's latest run, or 0 if the step has not run yet.
	delay time.Duration
}

// schedule has a timer for each step of one claim.
type schedule [numSteps]timer

// after returns the schedule that applies after the step has run. now is the time at which the run ended.
func (s schedule) after(step Step, now time.Time) schedule {
	return s.afterAtMost(step, now, policies[step].limit)
}

// afterAtMost is [schedule.after] with another limit of the delay.
func (s schedule) afterAtMost(step Step, now time.Time, limit time.Duration) schedule {
	policy := policies[step]
	if policy.retry == 0 {
		s[step] = timer{}
		return s
	}
	delay := min(max(2*s[step].delay, policy.retry), limit)
	s[step] = timer{now.Add(delay), delay}
	return s
}

// claimState is everything that the node knows about a claim.
type claimState struct {
	rows []*tables.DRAAllocation
	// needsReprepare is the journal's marker for a claim that lost devices while kubelet believes it to be prepared.
	needsReprepare bool
	// unpreparedAt is when kubelet was told that the claim is unprepared, or zero.
	unpreparedAt time.Time
	quarantined  bool
	schedule     schedule
	// podInterface is set instead of rows if the decision is about one interface of the claim.
	podInterface interfaceState
	// isForRule is true if the decision is about one rule of that interface, and ruleOutdated if that needs an update.
	isForRule, ruleOutdated bool
}

func (c claimState) phase() Phase {
	switch {
	case c.quarantined:
		return PhaseQuarantined
	case slices.ContainsFunc(c.rows, isReleasing):
		return PhaseReleasing
	case slices.ContainsFunc(c.rows, isAttached):
		return PhaseAttached
	case len(c.rows) > 0:
		return PhasePrepared
	case !c.unpreparedAt.IsZero():
		return PhaseUnprepared
	case c.needsReprepare:
		return PhaseReleased
	}
	return PhaseAbsent
}

// mustReprepare reports whether the agent has to prepare the claim by itself when a pod needs it.
func (c claimState) mustReprepare() bool { return c.needsReprepare && c.unpreparedAt.IsZero() }

func isReleasing(row *tables.DRAAllocation) bool { return row.State.Releasing() }
func isAttached(row *tables.DRAAllocation) bool  { return row.Attachment != nil }

// observed is the set of events that have affected a claim since the last decision.
type observed struct {
	now time.Time
	// enabled has the steps whose preconditions have been met since the agent started.
	enabled [numSteps]bool
	// drifted is true if the scan has found a device of the claim that differs from its row.
	drifted bool
	// sandboxEnded is true if a sandbox has ended that may have been blocking the release.
	sandboxEnded bool
}

// decision is the result of [decide].
type decision struct {
	// step is the step to run now, or noStep.
	step Step
	// requeueAfter is the time until the next step is due. It is 0 if a step is due now or none is scheduled.
	requeueAfter time.Duration
	schedule     schedule
}

// decide chooses the next background step for a claim. It is a pure function.
func decide(c claimState, seen observed) decision {
	phase := c.phase()
	config := c.podInterface.config()
	// Reassignment also covers a claim that lost only some devices, or whose release for the former pod is stuck.
	outOfPod := len(c.rows) > 0 && !slices.ContainsFunc(c.rows, isAttached)
	needed := [numSteps]bool{
		StepForget:        !c.unpreparedAt.IsZero(),
		StepRepair:        len(c.rows) > 0 && (seen.drifted || !c.schedule[StepRepair].due.IsZero()),
		StepRelease:       phase == PhaseReleasing,
		StepReassign:      outOfPod || c.mustReprepare(),
		StepReleaseOrphan: phase == PhasePrepared,
		StepRecheck:       phase == PhaseQuarantined,
		StepFailOver:      config.Bond != nil,
		StepLease:         config.UsesDHCP(),
		StepProbe:         config.Detection() != v2alpha1.DetectionOff,
	}
	if c.isForRule {
		needed = [numSteps]bool{StepRules: c.ruleOutdated}
	}
	var d decision
	for step := noStep + 1; step < numSteps; step++ {
		if !needed[step] || !seen.enabled[step] || c.podInterface.runs[step].final {
			continue
		}
		t := c.schedule[step]
		switch {
		case step == StepForget:
			t.due = c.unpreparedAt.Add(answerTime)
		case step == StepRelease && seen.sandboxEnded:
			t.due = seen.now
		case step == StepLease && config.Lease() != nil:
			t.due = dhcp.NextAttempt(config.Lease(), c.podInterface.runs[step].began)
		case t.due.IsZero():
			t.due = seen.now.Add(policies[step].first)
		}
		d.schedule[step] = t
		switch wait := t.due.Sub(seen.now); {
		case d.step != noStep || c.podInterface.runs[step].cancel != nil:
		case wait <= 0:
			d.step = step
			d.requeueAfter = 0
		case d.requeueAfter == 0 || wait < d.requeueAfter:
			d.requeueAfter = wait
		}
	}
	return d
}
