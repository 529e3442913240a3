// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// idleDevices makes each drift that of a VF which has left its VLAN.
type idleDevices struct {
	Devices
	leave func()
}

func (d idleDevices) LeaveVLAN(context.Context, string, *tables.DRAAllocation) error {
	d.leave()
	return nil
}

func (d idleDevices) Check(ctx context.Context, rows []*tables.DRAAllocation) []error {
	drifts := d.Devices.Check(ctx, rows)
	for i, drift := range drifts {
		if drift != nil {
			drifts[i] = device.IdleDrift{Cause: drift}
		}
	}
	return drifts
}

func (d idleDevices) Examine(ctx context.Context, rows []*tables.DRAAllocation) []drift.Finding {
	return examineBy(ctx, d, rows)
}

func TestOnlyAnAttachAppliesTheVLANAgain(t *testing.T) {
	f := newFixture(t)
	pod := newSandbox("pod", "s1")
	vf := f.prepareVF("vf", "0000:03:00.1")
	f.deps.Devices = idleDevices{f.deps.Devices, func() {
		f.at(vf, pod.NetNS, "s1")
		f.node.change("vf")
	}}
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	require.NoError(t, f.Detach(t.Context(), pod))
	f.node.takeCalls()
	require.Empty(t, f.ScanForDrift(t.Context()))
	f.SynchronizeFor(t.Context(), nil, func() {})
	require.Empty(t, f.node.takeCalls())
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s2"), Caller{}))
	require.Equal(t, []string{"setup vf", "attach vf"}, f.node.takeCalls())
}

// A tenant can make each attach fail after the move, for example with a conflicting route.
func TestFailedAttachLeavesTheVLAN(t *testing.T) {
	f := newFixture(t)
	hasLeft := false
	f.prepareVF("vf", "0000:03:00.1")
	f.deps.Devices = idleDevices{f.deps.Devices, func() { hasLeft = true }}
	f.node.fail["attach vf"] = errors.New("the route exists")
	require.Error(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	require.True(t, hasLeft)
}

// conflictingLinks fails each attach in the pod.
type conflictingLinks struct {
	Links
	returnToHost func()
}

func (l conflictingLinks) Attach(_ context.Context, _ string, _ types.Device, _ int, _ types.DeviceConfig, undo func(),
) (*types.Attachment, error) {
	undo()
	l.returnToHost()
	return nil, errors.New("the route exists")
}

func TestFailedAttachLeavesTheVLANInThePod(t *testing.T) {
	f := newFixture(t)
	hasLeft := false
	returnedOutside := false
	f.prepareVF("vf", "0000:03:00.1")
	f.deps.Devices = idleDevices{f.deps.Devices, func() { hasLeft = true }}
	f.deps.Links = conflictingLinks{f.deps.Links, func() { returnedOutside = hasLeft }}
	require.Error(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	require.True(t, returnedOutside)
}
