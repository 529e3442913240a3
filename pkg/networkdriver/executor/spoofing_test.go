// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// fakeSpoofFilter has rules that depend on the addresses. Its state names them.
type fakeSpoofFilter struct{ *fakeNode }

func (s fakeSpoofFilter) Prepare(rows []*tables.DRAAllocation) {
	_ = s.enter(fmt.Sprint("prepare rules for ", len(rows)))
}

func (s fakeSpoofFilter) Resume(podinterface.Interface, []*tables.DRAAllocation) tables.SpoofingState {
	_ = s.enter("resume rules")
	return tables.SpoofingState{Message: "resumed"}
}

func (fakeSpoofFilter) Outdated(i podinterface.Interface, _ []*tables.DRAAllocation) bool {
	return i.Stored().Spoofing.Message != fmt.Sprint(i.Addresses())
}

func (s fakeSpoofFilter) Apply(i podinterface.Interface, _ []*tables.DRAAllocation, isNew bool,
) (state tables.SpoofingState, err error) {
	if state.Message = fmt.Sprint(i.Addresses()); isNew {
		err = s.enter("create rules " + state.Message)
	} else if s.Outdated(i, nil) {
		err = s.enter("update rules " + state.Message)
	}
	return state, err
}

func TestRulesAgainstSpoofingPrecedeEachAddress(t *testing.T) {
	f, pod := newLeaseFixture(t), newSandbox("pod", "s1")
	f.deps.Spoofing = fakeSpoofFilter{f.node}
	requireInOrder := func(want ...string) {
		t.Helper()
		require.Equal(t, want, slices.DeleteFunc(f.node.takeCalls(), func(c string) bool { return !slices.Contains(want, c) }))
	}
	f.node.fail["create rules []"] = errors.New("injected")
	require.ErrorContains(t, f.AttachFor(t.Context(), pod, Caller{}), "injected")
	f.at(f.row("a").PreparedDevice, "", "")
	require.Empty(t, f.node.gates)

	clear(f.node.fail)
	f.node.takeCalls()
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	requireInOrder("create rules []", "update rules [192.0.2.50/24]", "apply 192.0.2.50/24 to net1")
	require.NoError(t, f.MaintainLease(t.Context(), podinterface.Of(f.rows())[0]))
	requireInOrder("update rules [192.0.2.60/24]", "apply 192.0.2.60/24 to net1")
	require.False(t, f.SpoofFilterOutdated(f.rows()))

	require.NoError(t, f.Detach(t.Context(), pod))
	require.Zero(t, f.row("a").Spoofing)
}

func TestPrepareReadiesTheRules(t *testing.T) {
	f := newFixture(t)
	f.deps.Spoofing = fakeSpoofFilter{f.node}
	row, _ := f.newRow("pod", "a", 1)
	claim, err := f.Lock(t.Context(), row.ClaimUID)
	require.NoError(t, err)
	defer claim.Unlock()
	require.NoError(t, claim.Prepare(t.Context(), tables.Plan{Claim: row.ClaimRef(), SetUp: []*tables.DRAAllocation{row}}))
	require.Contains(t, f.node.takeCalls(), "prepare rules for 1")
}

func TestRestartCreatesRulesOnlyBehindAClosedGate(t *testing.T) {
	for _, wasOpened := range []bool{false, true} {
		f, pod := newFixture(t), newSandbox("pod", "s1")
		dev := f.prepare("pod", "a", 1)
		if before := f.row("a"); wasOpened {
			require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
			f.insert(before)
		}
		f.node.put(dev.ID, pod.NetNS)
		f.deps.Spoofing = fakeSpoofFilter{f.node}
		f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
		require.Equal(t, !wasOpened, slices.Contains(f.node.takeCalls(), "create rules []"))
		require.Equal(t, wasOpened, f.SpoofFilterOutdated(f.rows()))
		require.True(t, f.InPlace("pod", pod.ID))
		require.Equal(t, wasOpened, f.row("a").Spoofing.Message == "resumed", "as soon as containers may start")

		require.NoError(t, f.UpdateSpoofFilter(t.Context(), f.row("a").ClaimUID))
		require.Equal(t, wasOpened, slices.Contains(f.node.takeCalls(), "update rules []"))
		require.False(t, f.SpoofFilterOutdated(f.rows()))
	}
}
