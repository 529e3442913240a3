// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"flag"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

var habitSeeds = flag.Uint64("habits.seeds", 54, "how many cards TestHabits generates")

// settleTime is longer than any habit takes.
const settleTime = 2 * time.Minute

// hostState is how the node keeps its first VF while that is free.
type hostState string

const (
	vfDown  hostState = "down"
	vfUp    hostState = "up"    // as a network manager leaves it
	vfFixed hostState = "fixed" // up, with an administrator's MAC address and ring size
)

func (m *model) keepVF(t *testing.T, state hostState) {
	if state == vfFixed {
		if !m.Card.InfiniBand {
			require.NoError(t, m.SetMAC(0, adminsMAC))
			m.rebindVF(t, 0)
			time.Sleep(settleTime)
		}
		m.SetRingSize(0, 2048)
	}
	if state != vfDown {
		require.NoError(t, m.kernel.SetUp(m.LinkOf(0).Index))
	}
	time.Sleep(settleTime)
}

// settledState returns the state of the first VF once the card and udev are idle. The VF table does not tell a copy of
// the interface's address from an address that an administrator has fixed, so a release may leave such a copy fixed.
func (m *model) settledState(host hostState) map[string]string {
	time.Sleep(settleTime)
	state := m.Node.State(0)
	if entry := m.Entry(0); host != vfFixed && m.Card.MirrorsMAC && entry.MAC == m.LinkOf(0).MAC {
		entry.MAC = ""
		entry.Pinned = false
		state["VF table"] = fmt.Sprintf("%+v", entry)
	}
	return state
}

// TestHabits runs pods and the device check on the named models and on generated cards.
func TestHabits(t *testing.T) {
	states := []hostState{vfDown, vfUp, vfFixed}
	for _, card := range append(cardmodel.All(), cardmodel.Variants()...) {
		for _, state := range states {
			t.Run(fmt.Sprint(card.Name, ",", state), func(t *testing.T) { testCard(t, card, state, nil) })
		}
	}
	for seed := range *habitSeeds {
		card, habits := cardmodel.Generate(seed)
		state := states[int(seed)/len(cardmodel.All())%len(states)]
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { testCard(t, card, state, habits) })
	}
}

func testCard(t *testing.T, card cardmodel.Card, host hostState, habits []string) {
	t.Parallel()
	t.Logf("%s, whose VF is %s on the host, with the further habits %q", card.Name, host, habits)
	run := func(name string, test func(*testing.T, *model)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newModel(t, card, 2)
				m.keepVF(t, host)
				before := m.settledState(host)
				test(t, m)
				assert.Equal(t, before, m.settledState(host), "the VF is restored")
			})
		})
	}
	var network types.Network
	if card.Refuses[cardmodel.VLAN] == 0 {
		network.VLAN = conformanceVLAN
	}
	// igb drops a VF's filter with its pin, and only two changes of the address bring the filter back.
	var neededStall time.Duration
	if card.ClearDropsFilter {
		neededStall = 2 * podsInARow * card.MACStall
	}
	run("default pods", func(t *testing.T, m *model) {
		cfg := inNetwork(network)
		cfg.KeepsMAC = true
		cfg.KeepsSettings = true
		m.runPods(t, cfg)
		assert.LessOrEqual(t, m.Stalled(), neededStall, "default pods have stalled the node: %q", m.Requests())
	})
	if !card.InfiniBand && host != vfFixed {
		run("pods with their predecessor's MAC address", func(t *testing.T, m *model) {
			cfg := inNetwork(network)
			cfg.MAC = "02:00:5e:10:00:07"
			cfg.MACIsDerived = true
			m.runPods(t, cfg)
			assert.LessOrEqual(t, m.Stalled(), neededStall+2*podsInARow*card.MACStall,
				"each start and each end may change the address once: %q", m.Requests())
		})
	}
	run("check", func(t *testing.T, m *model) { assertSound(t, card, m.check(t)) })
}

// symptoms holds the feature that each defect fails, and the reason.
var symptoms = []struct {
	defect          cardmodel.Defect
	feature, reason string
}{
	{cardmodel.DropsFrames, "attach", "no frame from"},
	{cardmodel.NoCarrier, "attach", "has no carrier"},
	{cardmodel.IgnoresVLAN, "vlan", "has received an untagged frame"},
	{cardmodel.FailsVLAN, "vlan", "input/output error"},
	{cardmodel.StaysBusy, "vlan", "resource temporarily unavailable"},
	{cardmodel.KeepsVLAN, "vlan", "is not restored: VF VLAN was"},
	{cardmodel.DropsPinnedVLAN, "defaultPod", "no frame from"},
	{cardmodel.IgnoresPin, "defaultPod", "for another MAC address"},
}

// TestHabitsHideNoDefect breaks the generated cards that have both VLANs and the pin.
func TestHabitsHideNoDefect(t *testing.T) {
	broken := 0
	for seed := range *habitSeeds {
		card, habits := cardmodel.Generate(seed)
		if !card.PinRefusesFilters {
			continue
		}
		want := symptoms[broken%len(symptoms)]
		broken++
		card.Defect = want.defect
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			t.Logf("%s, which %s, with the further habits %q", card.Name, card.Defect, habits)
			results := conformanceOf(t, card)
			got := resultOf(t, results, want.feature)
			assert.Equal(t, checkreport.Failed, got.Outcome)
			assert.Contains(t, got.Reason, want.reason)
			assert.False(t, got.Proved)
			assert.Equal(t, want.feature != "attach", results[0].Proved, "a plain VF is not blamed for another feature")
		})
	}
	require.GreaterOrEqual(t, broken, len(symptoms), "each defect needs a seed")
}

// podsInARow is 2, so that a pod meets what the release of its predecessor has begun.
const podsInARow = 2

// runPods takes the first VF through the lives of pods, with the agent's steps. No step gets a second attempt.
func (m *model) runPods(t *testing.T, cfg types.DeviceConfig) {
	m.claim(t, 1, inNetwork(*cfg.Joined))
	for range podsInARow {
		d := m.claim(t, 0, cfg)
		time.Sleep(settleTime)
		require.True(t, m.Delivers(m.LinkOf(0).Index, m.LinkOf(1).Index, false), "the pod reaches its peer")
		if cfg.MAC != "" {
			require.Equal(t, cfg.MAC, m.LinkOf(0).MAC)
		}
		require.NoError(t, m.drift(t, d, cfg))
		require.Empty(t, m.faults(t, d, cfg))

		require.NoError(t, LeaveVLAN(t.Context(), d, cfg, func() error { return m.mover.SetDownIn(m.pod.Path, d) }))
		require.NoError(t, m.release(t.Context(), d, cfg), "release")
		require.NoError(t, m.vf(t, 0).checkAvailable(), "the VF is published again")
	}
}
