// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// podFollower is an optional extension of [Devices] that follows what happens to interfaces inside their pods.
type podFollower interface {
	listen() (stop func())
	restoreLoss(device types.Prepared) types.Loss
}

var _ podFollower = (*Host)(nil)

func (h *Host) listen() (stop func()) { return h.survey.Listen(h.Mover) }

func (h *Host) restoreLoss(device types.Prepared) types.Loss {
	return h.survey.Restore(h.Mover, device)
}

// FollowPods subscribes to the kernel's events until stop is called, so that [Executor.ScanForDrift] enters only the
// pods that have changed.
func (e *Executor) FollowPods() (stop func()) {
	if follower, ok := e.deps.Devices.(podFollower); ok {
		return follower.listen()
	}
	return func() {}
}

// canLose reports whether the row describes an interface that the agent has configured in the pod.
func canLose(row *tables.DRAAllocation) bool {
	a := row.Attachment
	return a != nil && !a.Moved && a.IfIndex != 0 && !row.Releasing && !row.Progress.Incomplete &&
		!row.Config.AllocateOnly && row.Config.BondMember == 0
}

func preparedOf(row *tables.DRAAllocation) types.Prepared {
	return types.Prepared{Device: row.PreparedDevice, Config: row.Config, Attachment: row.Attachment}
}

// restoreLoss adds what the kernel has dropped from the row's interface, and returns what remains lost.
func (e *Executor) restoreLoss(row *tables.DRAAllocation) types.Loss {
	if follower, ok := e.deps.Devices.(podFollower); ok && canLose(row) {
		return follower.restoreLoss(preparedOf(row))
	}
	return types.Loss{}
}
