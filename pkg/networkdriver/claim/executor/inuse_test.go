// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// IsHeld returns the answer that the test set, and runs duringRead.
func (w *fakeNode) IsHeld(_ context.Context, row *tables.DRAAllocation) (bool, error) {
	w.mu.Lock()
	w.reads++
	held := !w.unheld[row.ClaimUID]
	during := w.duringRead
	err := w.fail["read "+row.ClaimName]
	w.mu.Unlock()
	if during != nil {
		during()
	}
	return held, err
}

func (agentRun) IsHeld(context.Context, *tables.DRAAllocation) (bool, error) { return true, nil }

// Kubelet has lost its checkpoint and never unprepares the claim.
func TestReleaseIfOrphaned(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.ReleaseIfOrphaned(t.Context(), f.rows()))
	require.Len(t, f.rows(), 1, "the claim is reserved for a pod")

	f.node.unheld = map[kubetypes.UID]bool{ref.UID: true}
	f.node.fail["read claim"] = errors.New("connection refused")
	require.Error(t, f.ReleaseIfOrphaned(t.Context(), f.rows()))
	require.Len(t, f.rows(), 1, "an unreachable API server proves nothing")

	delete(f.node.fail, "read claim")
	f.node.duringRead = func() { require.NoError(t, f.AttachFor(t.Context(), pod, Caller{})) }
	require.NoError(t, f.ReleaseIfOrphaned(t.Context(), f.rows()))
	require.Len(t, f.rows(), 1, "the pod got a sandbox while the claim was read")

	f.node.duringRead = nil
	require.NoError(t, f.Detach(t.Context(), pod))
	require.NoError(t, f.ReleaseIfOrphaned(t.Context(), f.rows()))
	require.Empty(t, f.rows())
	require.Equal(t, 4, f.node.reads)
	require.Equal(t, []string{"attach a", "detach a", "free a"}, f.node.takeCalls())
	require.Equal(t, []kubetypes.UID{ref.UID}, f.node.marked, "kubelet may not call Prepare again")
}
