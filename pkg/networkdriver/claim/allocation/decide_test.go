// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestDecide(t *testing.T) {
	now := time.Unix(1000, 0)
	var (
		prepared  = &tables.DRAAllocation{}
		attached  = &tables.DRAAllocation{Attachment: &types.Attachment{}}
		releasing = &tables.DRAAllocation{State: tables.StateReleasingPrepared}
	)
	rows := func(rows ...*tables.DRAAllocation) []*tables.DRAAllocation { return rows }
	in := func(d time.Duration) timer { return timer{due: now.Add(d)} }
	// leased is a bond whose lease is to be renewed in a minute.
	leased := func(runs [numSteps]run) claimState {
		lease := &types.Lease{Renew: now.Add(time.Minute), Rebind: now.Add(2 * time.Minute), Expires: now.Add(time.Hour)}
		row := &tables.DRAAllocation{Config: types.DeviceConfig{
			Bond: &types.Bond{}, Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{}, Lease: lease},
		}}
		return claimState{podInterface: interfaceState{podinterface.Of(rows(row))[0], runs}}
	}
	running := run{cancel: func() {}}
	final := run{final: true}
	for _, tt := range []struct {
		name         string
		state        claimState
		seen         observed
		disabled     []Step
		phase        Phase
		step         Step
		requeueAfter time.Duration
	}{
		{name: "a bond first chooses its members", state: leased([numSteps]run{}), step: StepFailOver},
		{name: "a running step delays no other", state: leased([numSteps]run{StepFailOver: running}), step: StepProbe},
		{
			name: "a lease is renewed on time", requeueAfter: time.Minute,
			state: leased([numSteps]run{StepFailOver: final, StepProbe: final}),
		},
		{
			name: "a failed renewal waits half of the time that is left", requeueAfter: 90 * time.Second,
			state: leased([numSteps]run{StepFailOver: final, StepProbe: final, StepLease: {began: now.Add(time.Minute)}}),
		},
		{
			name: "an outdated rule is updated at once", state: claimState{isForRule: true, ruleOutdated: true},
			step: StepRules,
		},
		{name: "an absent claim needs nothing", phase: PhaseAbsent},
		{name: "an attached claim needs nothing", state: claimState{rows: rows(attached, prepared)}, phase: PhaseAttached},
		{
			name: "attaching cancels the timers", phase: PhaseAttached,
			state: claimState{rows: rows(attached), schedule: schedule{StepReassign: in(0), StepReleaseOrphan: in(0)}},
		},
		{
			name: "a prepared claim first waits for its sandbox", state: claimState{rows: rows(prepared)},
			phase: PhasePrepared, requeueAfter: time.Second,
		},
		{
			name: "a prepared claim is reassigned when that is due", phase: PhasePrepared, step: StepReassign,
			state: claimState{rows: rows(prepared), schedule: schedule{StepReassign: in(0)}},
		},
		{
			name: "the check for an orphan waits 30 seconds", state: claimState{rows: rows(prepared)},
			disabled: []Step{StepReassign}, phase: PhasePrepared, requeueAfter: 30 * time.Second,
		},
		{
			name: "a due step overrides one that waits", phase: PhasePrepared, step: StepReleaseOrphan,
			state: claimState{rows: rows(prepared), schedule: schedule{StepReleaseOrphan: in(-time.Second)}},
		},
		{
			name: "drift is repaired at once", state: claimState{rows: rows(attached)}, seen: observed{drifted: true},
			phase: PhaseAttached, step: StepRepair,
		},
		{name: "drift of a claim that is gone is ignored", seen: observed{drifted: true}, phase: PhaseAbsent},
		{
			name: "a release starts at once", state: claimState{rows: rows(attached, releasing)},
			phase: PhaseReleasing, step: StepRelease,
		},
		{
			name: "no release starts before it is enabled", state: claimState{rows: rows(attached, releasing)},
			disabled: []Step{StepRelease}, phase: PhaseReleasing,
		},
		{
			name: "a failed release waits for its retry", phase: PhaseReleasing, requeueAfter: time.Minute,
			state: claimState{rows: rows(attached, releasing), schedule: schedule{StepRelease: in(time.Minute)}},
		},
		{
			name: "the end of a sandbox cuts that wait short", phase: PhaseReleasing, step: StepRelease,
			state: claimState{rows: rows(releasing), schedule: schedule{StepRelease: in(time.Minute)}},
			seen:  observed{sandboxEnded: true},
		},
		{
			name: "a released claim may be prepared again", state: claimState{needsReprepare: true},
			phase: PhaseReleased, requeueAfter: time.Second,
		},
		{
			name: "so may a claim that lost only some devices", phase: PhaseAttached, requeueAfter: time.Second,
			state: claimState{rows: rows(attached), needsReprepare: true},
		},
		{
			name: "an unprepared claim is not prepared again", phase: PhaseUnprepared, requeueAfter: answerTime,
			state: claimState{needsReprepare: true, unpreparedAt: now, schedule: schedule{StepReassign: in(0)}},
		},
		{
			name: "an unprepared claim is forgotten once kubelet has the answer", phase: PhaseUnprepared, step: StepForget,
			state: claimState{needsReprepare: true, unpreparedAt: now.Add(-answerTime)},
		},
		{
			name: "a quarantined device waits for its recheck", state: claimState{quarantined: true},
			phase: PhaseQuarantined, requeueAfter: 10 * time.Second,
		},
		{
			name: "a quarantined device is rechecked", phase: PhaseQuarantined, step: StepRecheck,
			state: claimState{quarantined: true, schedule: schedule{StepRecheck: in(0)}},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.seen.now = now
			for step := range numSteps {
				tt.seen.enabled[step] = !slices.Contains(tt.disabled, step)
			}
			d := decide(tt.state, tt.seen)
			require.Equal(t, tt.phase, tt.state.phase())
			require.Equal(t, tt.step, d.step)
			require.Equal(t, tt.requeueAfter, d.requeueAfter)
			if d.step == noStep && d.requeueAfter == 0 {
				require.Zero(t, d.schedule)
			}
		})
	}
}

func TestRetryDelays(t *testing.T) {
	now := time.Unix(1000, 0)
	for step, want := range map[Step][]int{
		StepRelease:       {1, 2, 4, 8, 16, 32, 60, 60},
		StepReassign:      {2, 4, 8, 10, 10},
		StepReleaseOrphan: {60, 120, 240, 480, 600, 600},
		StepRecheck:       {20, 40, 80, 160, 320, 600},
	} {
		var s schedule
		for _, seconds := range want {
			s = s.after(step, now)
			require.Equal(t, time.Duration(seconds)*time.Second, s[step].due.Sub(now), step)
		}
	}
	require.Zero(t, schedule{StepRepair: {due: now}}.after(StepRepair, now), "only the next scan repeats a repair")
}
