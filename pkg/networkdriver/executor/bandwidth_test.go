// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// fakeLimiter has the egress limit of all networks.
type fakeLimiter struct {
	*fakeNode
	egress uint64
}

func (l *fakeLimiter) Apply(i podinterface.Interface) error {
	return l.enter(fmt.Sprint("limit ", i.Config().Bandwidth().Egress))
}

func (l *fakeLimiter) Outdated(row *tables.DRAAllocation) bool {
	return row.Config.Bandwidth().Egress != l.egress
}

func (l *fakeLimiter) Present(context.Context, *tables.DRAAllocation) (types.Bandwidth, error) {
	return types.Bandwidth{Egress: l.egress}, nil
}

func TestLimitPrecedesTheGateAndFollowsItsNetwork(t *testing.T) {
	f, pod := newLeaseFixture(t), newSandbox("pod", "s1")
	limiter := &fakeLimiter{f.node, 1}
	f.deps.Limits = limiter
	update := func() error { return f.UpdateLimit(t.Context(), f.row("a").ClaimUID) }
	require.NoError(t, update())
	require.NotContains(t, f.node.takeCalls(), "limit 1", "the device is in no pod")

	f.node.fail["limit 1"], f.node.fail["limit 2"] = errors.New("injected"), errors.New("injected")
	require.ErrorContains(t, f.AttachFor(t.Context(), pod, Caller{}), "injected")
	require.Empty(t, f.node.gates)
	delete(f.node.fail, "limit 1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	require.False(t, f.LimitOutdated(f.rows()))

	limiter.egress = 2
	require.ErrorContains(t, update(), "injected")
	require.True(t, f.LimitOutdated(f.rows()), "the record has what the kernel has")
	restored := f.row("a").With(unlocate)
	require.False(t, f.LimitOutdated([]*tables.DRAAllocation{restored}), "the change waits until the link is found")
	clear(f.node.fail)
	for _, limiter.egress = range []uint64{2, 0} {
		f.node.takeCalls()
		clear(f.node.journaled)
		require.NoError(t, update())
		require.Equal(t, []string{fmt.Sprint("limit ", limiter.egress)}, f.node.takeCalls())
		require.True(t, f.node.journaled["a"])
		require.False(t, f.LimitOutdated(f.rows()))
		require.NotNil(t, f.row("a").Config.Lease())
	}
}
