// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// fakeSpoofFilter is a rule that depends on the addresses. Its state names them.
type fakeSpoofFilter struct{ *fakeNode }

func (fakeSpoofFilter) Traits() podtraffic.Traits        { return podtraffic.Traits{Name: "filter"} }
func (fakeSpoofFilter) Applies(t podtraffic.Target) bool { return t.At != podtraffic.Entering }

func (fakeSpoofFilter) Outdated(t podtraffic.Target) bool {
	return t.Stored().Spoofing.Message != fmt.Sprint(t.Addresses())
}

func (s fakeSpoofFilter) Fetch(_ context.Context, t podtraffic.Target) (podtraffic.Update, error) {
	return podtraffic.Update{}, s.enter(fmt.Sprint("fetch rules for ", len(t.Members)))
}

func (s fakeSpoofFilter) Apply(t podtraffic.Target) (_ podinterface.Interface, err error) {
	message := fmt.Sprint(t.Addresses())
	switch {
	case t.At == podtraffic.Found:
		message = "resumed"
	case t.At == podtraffic.Entered:
		err = s.enter("create rules " + message)
	case s.Outdated(t):
		err = s.enter("update rules " + message)
	}
	return t.With(func(r *tables.DRAAllocation) { r.Spoofing.Message = message }), err
}

// isRuleOutdated and updateRule are for the fixture's only rule and only interface.
func (f *fixture) isRuleOutdated() bool {
	return f.RuleOutdated(f.deps.Rules[0], podinterface.Of(f.rows())[0])
}

func (f *fixture) updateRule(ctx context.Context) error {
	return f.UpdateRule(ctx, f.deps.Rules[0], podinterface.Of(f.rows())[0])
}

func TestRulesAgainstSpoofingPrecedeEachAddress(t *testing.T) {
	f := newLeaseFixture(t)
	pod := newSandbox("pod", "s1")
	f.deps.Rules = []podtraffic.Rule{fakeSpoofFilter{f.node}}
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
	require.False(t, f.isRuleOutdated())

	require.NoError(t, f.Detach(t.Context(), pod))
	require.Zero(t, f.row("a").Spoofing)
}

func TestRuleThatRefusesANewAddressIsRecorded(t *testing.T) {
	f := newLeaseFixture(t)
	f.deps.Rules = []podtraffic.Rule{fakeSpoofFilter{f.node}}
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	f.node.fail["update rules [192.0.2.60/24]"] = errors.New("injected")
	require.ErrorContains(t, f.MaintainLease(t.Context(), podinterface.Of(f.rows())[0]), "injected")
	require.Equal(t, []string{"cannot update the rules for a new address: injected"}, f.row("a").RuleFailures())

	clear(f.node.fail)
	require.NoError(t, f.MaintainLease(t.Context(), podinterface.Of(f.rows())[0]))
	require.Empty(t, f.row("a").RuleFailures())
}

func TestPrepareReadiesTheRules(t *testing.T) {
	f := newFixture(t)
	f.deps.Rules = []podtraffic.Rule{fakeSpoofFilter{f.node}}
	row, _ := f.newRow("pod", "a", 1)
	claim, err := f.Lock(t.Context(), row.ClaimUID)
	require.NoError(t, err)
	defer claim.Unlock()
	require.NoError(t, claim.Prepare(t.Context(), tables.Plan{Claim: row.ClaimRef(), SetUp: []*tables.DRAAllocation{row}}))
	require.Contains(t, f.node.takeCalls(), "fetch rules for 1")
}

func TestRestartCreatesRulesOnlyBehindAClosedGate(t *testing.T) {
	for _, wasOpened := range []bool{false, true} {
		f := newFixture(t)
		pod := newSandbox("pod", "s1")
		dev := f.prepare("pod", "a", 1)
		if before := f.row("a"); wasOpened {
			require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
			f.insert(before)
		}
		f.insert(f.row("a").With(unlocate))
		f.node.put(dev.ID, pod.NetNS)
		f.deps.Rules = []podtraffic.Rule{fakeSpoofFilter{f.node}}
		f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
		require.Equal(t, !wasOpened, slices.Contains(f.node.takeCalls(), "create rules []"))
		require.True(t, f.isRuleOutdated(), "every rule is due after a restart")
		require.True(t, f.InPlace("pod", pod.ID))
		require.Equal(t, wasOpened, f.row("a").Spoofing.Message == "resumed", "as soon as containers may start")

		require.NoError(t, f.updateRule(t.Context()))
		require.Equal(t, wasOpened, slices.Contains(f.node.takeCalls(), "update rules []"))
		require.False(t, f.isRuleOutdated())
	}
}

// fakeLimiter is a rule that follows a setting of the network.
type fakeLimiter struct {
	*fakeNode
	// wanted is the egress limit of all networks, and applied is that of the kernel.
	wanted, applied uint64
}

func (*fakeLimiter) Traits() podtraffic.Traits { return podtraffic.Traits{Name: "limit"} }

func (*fakeLimiter) Applies(t podtraffic.Target) bool {
	return t.At == podtraffic.Entered || t.At == podtraffic.Changed
}

func (l *fakeLimiter) Outdated(t podtraffic.Target) bool {
	return t.Config().Bandwidth().Egress != l.wanted
}

func (l *fakeLimiter) Fetch(context.Context, podtraffic.Target) (podtraffic.Update, error) {
	return podtraffic.Update{Follow: func(n *types.Network) { n.Bandwidth.Egress = l.wanted }}, nil
}

func (l *fakeLimiter) Apply(t podtraffic.Target) (podinterface.Interface, error) {
	limit := t.Config().Bandwidth().Egress
	err := l.enter(fmt.Sprint("limit ", limit))
	if err == nil {
		l.applied = limit
	}
	return t.Interface, err
}

func TestRulePrecedesTheGateAndFollowsItsNetwork(t *testing.T) {
	f := newLeaseFixture(t)
	pod := newSandbox("pod", "s1")
	limiter := &fakeLimiter{fakeNode: f.node, wanted: 2}
	f.deps.Rules = []podtraffic.Rule{limiter}
	require.False(t, f.isRuleOutdated(), "the device is in no pod")

	f.node.fail["limit 0"], f.node.fail["limit 2"] = errors.New("injected"), errors.New("injected")
	require.ErrorContains(t, f.AttachFor(t.Context(), pod, Caller{}), "injected")
	require.Empty(t, f.node.gates)
	delete(f.node.fail, "limit 0")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))

	require.ErrorContains(t, f.updateRule(t.Context()), "injected")
	require.Zero(t, f.row("a").Config.Bandwidth(), "the record has what the kernel has")
	require.Equal(t, []string{"cannot update the limit: injected"}, f.row("a").RuleFailures())
	clear(f.node.fail)
	for _, limiter.wanted = range []uint64{2, 0} {
		f.node.takeCalls()
		clear(f.node.journaled)
		require.True(t, f.isRuleOutdated())
		require.NoError(t, f.updateRule(t.Context()))
		require.Equal(t, []string{fmt.Sprint("limit ", limiter.wanted)}, f.node.takeCalls())
		require.True(t, f.node.journaled["a"])
		require.False(t, f.isRuleOutdated())
		require.Empty(t, f.row("a").RuleFailures())
		require.NotNil(t, f.row("a").Config.Lease())
	}

	before := f.row("a")
	require.NoError(t, f.updateRule(t.Context()))
	require.Same(t, before, f.row("a"), "an equal setting gives the interface no new revision")
}

// fullDisk is a journal that cannot save.
type fullDisk struct{ Journal }

func (fullDisk) Save(*tables.DRAAllocation, bool) error { return errors.New("no space left") }

func TestRevertedChangeThatWasNotSavedIsUndone(t *testing.T) {
	f := newLeaseFixture(t)
	limiter := &fakeLimiter{fakeNode: f.node}
	f.deps.Rules = []podtraffic.Rule{limiter}
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))

	f.deps.Journal = fullDisk{f.deps.Journal}
	limiter.wanted = 10
	require.ErrorContains(t, f.updateRule(t.Context()), "no space left")
	require.EqualValues(t, 10, limiter.applied)

	limiter.wanted = 0
	require.True(t, f.isRuleOutdated())
	require.NoError(t, f.updateRule(t.Context()))
	require.Zero(t, limiter.applied)
	require.False(t, f.isRuleOutdated())
}

func TestEveryRuleIsAppliedOnceAfterARestart(t *testing.T) {
	f := newFixture(t)
	pod := newSandbox("pod", "s1")
	f.deps.Rules = []podtraffic.Rule{&fakeLimiter{fakeNode: f.node}}
	f.prepare("pod", "a", 1)
	restored := f.row("a")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	require.False(t, f.isRuleOutdated())

	f.insert(restored.With(unlocate))
	require.False(t, f.isRuleOutdated(), "the link has not been found yet")
	f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
	require.Empty(t, f.row("a").RuleFailures())
	require.True(t, f.isRuleOutdated())
	f.node.takeCalls()
	require.NoError(t, f.updateRule(t.Context()))
	require.Equal(t, []string{"limit 0"}, f.node.takeCalls())
	require.False(t, f.isRuleOutdated())
}
