// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package phase

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

func reachedPhases(t *Tracker) (reached []Phase) {
	for p := range count {
		if t.Has(p) {
			reached = append(reached, p)
		}
	}
	return reached
}

func TestPhaseWaitsForThoseBeforeIt(t *testing.T) {
	tracker := NewTracker()
	tracker.Complete(Alone, Started, Configured, Discovered)
	require.Equal(t, []Phase{Launched, Alone, Started}, reachedPhases(tracker))

	tracker.Complete(Locked, Restored, Restored)
	require.Equal(t, []Phase{Launched, Alone, Started, Locked, Restored, Configured, Discovered}, reachedPhases(tracker))
}

// The agent goes as far as it can without the API server, and without the runtime. It serves only with both.
func TestRuntimeAndAPIServerAreIndependent(t *testing.T) {
	for first, second := range map[Phase]Phase{Connected: Compared, Compared: Connected} {
		tracker := NewTracker()
		tracker.Complete(Alone, Started, Locked, Restored, Configured, Discovered, first)
		require.True(t, tracker.Wait(t.Context(), first))
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		require.False(t, tracker.Wait(ended, Serving))

		tracker.Complete(second)
		require.True(t, tracker.Has(Serving))
	}
}
