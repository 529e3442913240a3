// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestDeviceLeavesPodWhileNodeNeedsItsAddress(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		f := newFixture(t)
		pod := newSandbox("pod", "s1")
		vf := f.prepareVF("vf", "0000:03:00.1")
		require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
		f.node.fail["check vf"] = device.InterceptError{Address: netip.MustParseAddr("192.0.2.5"), Why: "is the node's own"}
		if restarts {
			f.insert(f.row("vf").With(func(r *tables.DRAAllocation) { r.Attachment = nil }))
			f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
		}
		for range 2 {
			f.scanAndRepair(t.Context(), sandboxesOf(pod))
			f.at(vf, "", "")
			require.Contains(t, f.row("vf").Error, ": address 192.0.2.5 is the node's own, so the pod would intercept")
			require.True(t, f.row("vf").PodFault, "the node is not Degraded")
			require.Len(t, f.node.events, 1)
			require.Contains(t, f.node.events[0], "DeviceExpelled")
		}
		require.ErrorContains(t, f.AttachFor(t.Context(), pod, Caller{}), "192.0.2.5")

		delete(f.node.fail, "check vf")
		f.scanAndRepair(t.Context(), sandboxesOf(pod))
		f.at(vf, pod.NetNS, "s1")
		require.Empty(t, f.row("vf").Error)
	}
}
