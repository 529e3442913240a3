// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
)

func tunedNetwork() *types.Network {
	return &types.Network{Link: &types.LinkSettings{Tuning: v2alpha1.NetworkTuning{GROFlushTimeout: new(int32(1))}}}
}

// A card can refuse one setting after it has taken another.
func TestRefusedTuningReleasesDevice(t *testing.T) {
	f := newFixture(t)
	refusal := errors.New("refused")
	f.deps.Tune = func(*tables.DRAAllocation) ([]tuning.Deviation, error) { return nil, refusal }
	row, _ := f.newRow("pod", "a", 1)
	row.Config.Joined = tunedNetwork()
	require.ErrorIs(t, f.lock().Prepare(t.Context(), tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}}), refusal)
	require.Equal(t, []string{"setup a", "free a"}, f.node.takeCalls())
	require.Empty(t, f.rows())
}

func TestRoundedTuningIsReportedOnce(t *testing.T) {
	f := newFixture(t)
	f.deps.Tune = func(*tables.DRAAllocation) ([]tuning.Deviation, error) {
		return []tuning.Deviation{{Field: "interface.coalescing.rxUsecs", InEffect: 1}}, nil
	}
	row, _ := f.newRow("pod", "a", 1)
	row.Config.Joined = tunedNetwork()
	claim := f.lock()
	require.NoError(t, claim.Prepare(t.Context(), tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}}))
	require.NoError(t, claim.Prepare(t.Context(), tables.Plan{Claim: ref, Keep: f.rows()}))
	require.Equal(t, []string{"pod " + claimdevices.ReasonTuningAdjusted}, f.node.events)
	require.Contains(t, f.row("a").Remarks, claimdevices.ReasonTuningAdjusted)
}
