// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/clockhold"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestGateFollowsClock(t *testing.T) {
	f := newFixture(t)
	name := ""
	f.deps.FindPTPClock = func(*tables.DRAAllocation) (clockhold.Clock, error) {
		if name == "" {
			return clockhold.Clock{}, errors.New("no clock")
		}
		return clockhold.Clock{Name: name}, nil
	}
	row, _ := f.newRow("pod", "a", 1)
	row.Config.Clock = v2alpha1.ClockRead
	f.insert(row)
	sandbox := newSandbox("pod", "s1")
	require.ErrorContains(t, f.AttachFor(t.Context(), sandbox, Caller{}), "no clock")
	require.True(t, f.RowsOfPod(row.PodUID)[0].PodFault)
	name = "ptp1"
	require.NoError(t, f.AttachFor(t.Context(), sandbox, Caller{}))
	for _, name = range []string{"ptp1", "", "ptp2"} {
		f.scanAndRepair(t.Context(), func(kubetypes.UID) []types.Sandbox { return []types.Sandbox{sandbox} })
		require.Equal(t, name == "", f.gate("pod") == "")
		require.Contains(t, fmt.Sprint(f.node.opened), name)
		require.Empty(t, f.RowsOfPod(row.PodUID)[0].Error)
		require.Empty(t, f.ScanForDrift(t.Context()))
	}
}
