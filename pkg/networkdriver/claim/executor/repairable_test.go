// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
)

// Drift that brings its own repair neither sets the device up again nor moves it.
func TestRepairableDrift(t *testing.T) {
	f := newFixture(t)
	pod := newSandbox("pod", "s1")
	vf := f.prepareVF("vf", "0000:03:00.1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.node.takeCalls()
	failure := errors.New("busy")
	f.node.fail["check vf"] = device.RepairableDrift{
		Reason: "eth0.7 is down", Repair: func(context.Context) error { return failure },
	}
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Contains(t, f.row("vf").Error, "eth0.7 is down: busy")

	failure = nil
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Empty(t, f.row("vf").Error)
	require.Empty(t, f.node.takeCalls())
	f.at(vf, pod.NetNS, "s1")
}
