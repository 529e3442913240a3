// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestRemarkHasOneEventWhileItHolds(t *testing.T) {
	const reason = claimdevices.ReasonNotReachableFromNode
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	seen := f.row("a")
	for range 2 {
		require.NoError(t, f.Remark(t.Context(), seen, reason, "no address"))
	}
	require.Equal(t, tables.Remarks{reason: "no address"}, f.row("a").Remarks)
	require.NoError(t, f.Remark(t.Context(), seen, reason, ""))
	require.Nil(t, f.row("a").Remarks)
	require.Equal(t, []string{"pod " + reason}, f.node.events)

	f.delete("a")
	require.NoError(t, f.Remark(t.Context(), seen, reason, "no address"))
	require.Empty(t, f.rows(), "a late remark brings no device back")
}

type unusableRenewals struct{ Leases }

func (unusableRenewals) Successor(context.Context, *tables.DRAAllocation) (*types.Lease, error) {
	return nil, types.ErrUnusableRenewal
}

func TestUnusableRenewalIsARemarkUntilTheNextLease(t *testing.T) {
	f := newLeaseFixture(t)
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	maintain := func() error { return f.MaintainLease(t.Context(), podinterface.Of(f.rows())[0]) }
	working := f.deps.Leases
	f.deps.Leases = unusableRenewals{working}
	require.ErrorIs(t, maintain(), types.ErrUnusableRenewal)
	require.Contains(t, f.row("a").Remarks, claimdevices.ReasonLeaseNotApplied)
	f.deps.Leases = working
	require.NoError(t, maintain())
	require.Nil(t, f.row("a").Remarks)
}
