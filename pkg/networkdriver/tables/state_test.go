// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type properties struct{ Held, Returned, Releasing, Unlocated bool }

var propertiesOf = map[State]properties{
	StatePrepared:          {},
	StateTried:             {Returned: true},
	StateHeld:              {Held: true},
	StateReturned:          {Held: true, Returned: true},
	StateReleasingPrepared: {Releasing: true},
	StateReleasingTried:    {Releasing: true, Returned: true},
	StateReleasingHeld:     {Releasing: true, Held: true},
	StateReleasingReturned: {Releasing: true, Held: true, Returned: true},

	StateUnlocated:          {Held: true, Unlocated: true},
	StateReleasingUnlocated: {Releasing: true, Held: true, Unlocated: true},
}

// In every state, an event changes the properties that it is about and no others.
func TestTransitions(t *testing.T) {
	require.Len(t, transitions, len(propertiesOf))
	for event, effect := range map[Event]func(*properties){
		EnterPod:      func(p *properties) { *p = properties{Held: true, Releasing: p.Releasing} },
		MissPod:       func(p *properties) { p.Unlocated = false },
		ReturnLink:    func(p *properties) { *p = properties{Held: p.Held, Returned: true, Releasing: p.Releasing} },
		ChangeLink:    func(p *properties) { p.Returned = false },
		BeginRelease:  func(p *properties) { p.Releasing = true },
		CancelRelease: func(p *properties) { p.Releasing = false },
	} {
		for state, want := range propertiesOf {
			effect(&want)
			next := state.After(event)
			got := properties{next.Held(), next.Returned(), next.Releasing(), next.Unlocated()}
			require.Equal(t, want, got, "event %d in state %d", event, state)
		}
	}
}

func TestStateInJSON(t *testing.T) {
	for state, want := range propertiesOf {
		data, err := json.Marshal(&DRAAllocation{State: state})
		require.NoError(t, err)
		var got properties
		require.NoError(t, json.Unmarshal(data, &got))
		require.Equal(t, want, got)
		require.NotContains(t, string(data), `"State"`)
		require.NotContains(t, string(data), "false")
	}
}

func TestQuestionsAboutRow(t *testing.T) {
	type answers struct{ inService, leaving, waitsOnHost, needsSetup bool }
	link := &types.Attachment{}
	moved := &types.Attachment{Moved: true}
	for name, tt := range map[string]struct {
		row     DRAAllocation
		summary string
		want    answers
	}{
		"prepared":       {DRAAllocation{}, "Prepared", answers{}},
		"failed attach":  {DRAAllocation{Error: "x"}, "Failed", answers{waitsOnHost: true, needsSetup: true}},
		"attached":       {DRAAllocation{State: StateHeld, Attachment: link}, "Attached", answers{inService: true}},
		"moved":          {DRAAllocation{State: StateHeld, Attachment: moved}, "Moved", answers{}},
		"detached":       {DRAAllocation{State: StateReturned}, "Prepared", answers{leaving: true, waitsOnHost: true}},
		"releasing":      {DRAAllocation{State: StateReleasingHeld, Attachment: link}, "Releasing", answers{leaving: true}},
		"failed release": {DRAAllocation{State: StateReleasingReturned, Error: "x"}, "Failed", answers{needsSetup: true}},
	} {
		row := &tt.row
		require.Equal(t, tt.summary, row.Summary(), name)
		require.Equal(t, tt.want, answers{row.InService(), row.Leaving(), row.WaitsOnHost(), row.NeedsSetup()}, name)
	}
}
