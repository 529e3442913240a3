// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// FollowPods implements [Devices].
func (h *Host) FollowPods() (stop func()) { return h.Survey.FollowPods(h.Mover) }

// RestoreLoss implements [Devices].
func (h *Host) RestoreLoss(device types.Prepared) types.Loss {
	return h.Survey.RestoreLoss(h.Mover, device)
}

// FollowPods subscribes to the kernel's events until stop is called, so that [Executor.ScanForDrift] enters only the
// pods that have changed.
func (e *Executor) FollowPods() (stop func()) { return e.deps.Devices.FollowPods() }

// canLose reports whether the row describes an interface that the agent has configured in the pod.
func canLose(row *tables.DRAAllocation) bool {
	a := row.Attachment
	return row.InService() && a.IfIndex != 0 && !row.Progress.Incomplete &&
		!row.Config.AllocateOnly && row.Config.BondMember == 0
}

func preparedOf(row *tables.DRAAllocation) types.Prepared {
	return types.Prepared{Device: row.PreparedDevice, Config: row.Config, Attachment: row.Attachment}
}

// restoreLoss adds what the kernel has dropped from the row's interface, and returns what remains lost.
func (e *Executor) restoreLoss(row *tables.DRAAllocation) types.Loss {
	if canLose(row) {
		return e.deps.Devices.RestoreLoss(preparedOf(row))
	}
	return types.Loss{}
}
