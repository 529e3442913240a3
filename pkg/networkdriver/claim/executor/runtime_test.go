// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestSandboxedRuntimeIsRefused(t *testing.T) {
	f := newFixture(t)
	f.deps.RefusedHandlers = "runsc, kata*"
	a := f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	pod.Handler = "kata-qemu"

	f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {}) // the sandbox started while the agent was down
	require.ErrorContains(t, f.AttachFor(t.Context(), pod, Caller{}), "with the runtime handler kata-qemu")
	require.False(t, f.InPlace("pod", "s1"))
	place, _ := f.node.where(a.ID)
	require.Empty(t, place)
	require.Contains(t, f.node.events[0], ReasonSandboxedRuntime)
	for row := range f.table.All(f.db.ReadTxn()) {
		require.True(t, row.PodFault, "a tenant's pod must not degrade the node")
	}

	pod.Handler = "crun"
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))

	require.ErrorContains(t, Handlers("runsc,[").Validate(), `"["`)
}
