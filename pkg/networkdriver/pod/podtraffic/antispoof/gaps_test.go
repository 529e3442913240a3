// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package antispoof

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type overhearing struct{ linked }

func (overhearing) Overhears(types.DeviceConfig) string { return "it overhears" }

func TestGapsBesideTheRules(t *testing.T) {
	f := onSegment(t)
	state := f.apply(true)
	require.Equal(t, tables.SpoofingState{Digest: state.Digest}, state, "a default pod has no condition")
	requireGap := func(reason string, needsFix bool) string {
		t.Helper()
		require.True(t, f.outdated())
		state := f.apply(false)
		require.Equal(t, reason, state.Reason)
		require.Equal(t, needsFix, state.NeedsFix)
		require.False(t, state.Exempt)
		f.require(nil, frames{"forged": other.UDP4()})
		return state.Message
	}
	f.row.PreparedDevice = overhearing{}
	require.Equal(t, "it overhears", requireGap(reasonOverhears, true))
	require.True(t, f.row.Spoofing.OnlyReceives)
	f.row.PreparedDevice = linked{}
	f.row.Config.RDMA = true
	requireGap(reasonRawQueuePairs, false)
	f.xdp.gap = errors.New("no program")
	require.Regexp(t, "AF_XDP socket: no program.*raw queue pairs", requireGap(reasonXDPAllowed, true))
	f.withoutNetRaw = true
	requireGap("", false)
	require.Equal(t, f.pod, f.xdp.deniedIn, "an ephemeral container can bring NET_RAW")
}

func TestUserspaceDriverIsReported(t *testing.T) {
	f := newFixture(t)
	f.row.Config.Driver = v2alpha1.DriverVFIO
	f.row.Attachment = &types.Attachment{}
	f.Prepare(f.RowsOf("pod"))
	require.Zero(t, f.xdp.loads)
	f.requireExempt(reasonUserspaceDriver)
}

func TestOneInterfaceWithRulesKeepsXDPRefused(t *testing.T) {
	f := onSegment(t)
	f.siblings = []*tables.DRAAllocation{{DeviceName: "b", PodUID: "pod", PreparedDevice: linked{}}}
	f.Prepare(f.RowsOf("pod"))
	require.Equal(t, 1, f.xdp.loads)
	f.apply(true)
	f.row.Config.Joined.AllowSpoofing = true
	require.True(t, f.apply(false).Exempt)
	require.Equal(t, f.pod, f.xdp.deniedIn)
	require.Equal(t, []kubetypes.UID{"pod"}, f.FilteredPods(f.RowsOf("pod")))
}

func TestResumeRefusesXDPOnlyWithRules(t *testing.T) {
	f := onSegment(t)
	restart := func() {
		f.xdp = fakeXDP{}
		f.row.Spoofing = tables.SpoofingState{}
		f.row.Spoofing = f.resume(f.podInterface(), f.RowsOf("pod"))
		require.True(t, f.outdated())
	}
	restart()
	require.Empty(t, f.xdp.deniedIn, "an older pod has no rules")

	f.apply(true)
	restart()
	require.Equal(t, f.pod, f.xdp.deniedIn)

	f.exempt = true
	restart()
	require.Equal(t, reasonPodCapabilities, f.row.Spoofing.Reason, "the claim keeps its condition")
	f.apply(false)
	f.require(frames{"forged": other.UDP4()}, nil)
}
