// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// A claim that leaves its device to another claim no longer lets containers start.
func TestDropClosesGate(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	require.Len(t, f.node.gates, 1)
	f.insert(f.row("a").With(func(r *tables.DRAAllocation) {
		r.Pool = "pool2"
		r.PodUID = "other"
		r.ClaimUID = "other"
	}))
	require.NoError(t, f.release(t.Context(), "pod"))
	require.Empty(t, f.node.gates)
}
