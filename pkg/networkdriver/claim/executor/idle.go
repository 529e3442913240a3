// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// leaveVLAN sets a VF down and restores its VLAN, so that a network manager on the host finds it outside the claim's
// VLAN. No process may be left in the namespace. A failure does not keep the VF there, because the release cleans up.
func (e *Executor) leaveVLAN(ctx context.Context, netns string, row *tables.DRAAllocation) {
	if err := e.deps.Devices.LeaveVLAN(ctx, netns, row); err != nil {
		e.log.Warn("A VF returns to the host in its claim's VLAN",
			"device", row.DeviceName, "pod", row.Pod(), "error", err)
	}
}

// LeaveVLAN implements [Devices]. It keeps the VLAN after a pod with NET_ADMIN. A link that such a pod has stacked on
// the VF can outlive the pod, and would send outside the VLAN until the driver rebind.
func (h *Host) LeaveVLAN(ctx context.Context, netns string, row *tables.DRAAllocation) error {
	leave := h.HostParams.LeaveVLAN
	if leave == nil || !row.PreparedDevice.Link().Physical() || h.MayStack(row) {
		return nil
	}
	return leave(ctx, row.PreparedDevice, row.Config,
		func() error { return h.Mover.SetDownIn(netns, row.PreparedDevice) })
}

// isIdle reports whether the drift is that of a device which waits on the host for its next sandbox or its release.
func isIdle(row *tables.DRAAllocation, drift error) bool {
	_, idle := errors.AsType[device.IdleDrift](drift)
	return idle && row.Attachment == nil && row.LostFrom == ""
}
