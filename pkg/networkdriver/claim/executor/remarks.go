// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"time"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// remarkWait limits how long a busy claim delays a caller that serves all pods.
const remarkWait = 200 * time.Millisecond

// Remark records the present message of one remark on a prepared device. An empty message ends the remark. The pod gets
// an event if the message is new. After an error, the caller must try again later.
func (e *Executor) Remark(ctx context.Context, seen *tables.DRAAllocation, reason, message string) error {
	if row := e.existing(seen); row == nil || row.Remarks[reason] == message {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, remarkWait)
	defer cancel()
	claim, err := e.Lock(ctx, seen.ClaimUID)
	if err != nil {
		return err
	}
	defer claim.Unlock()
	row := e.existing(seen)
	if row == nil || row.State.Releasing() {
		return nil
	}
	row = e.withRemark(row, reason, message)
	if err := e.update(put(row)); err != nil {
		return err
	}
	// The claim shows the remark even if the disk is full.
	if err := e.deps.Journal.Save(row, true); err != nil {
		e.log.Warn("Cannot record a remark on the node", "device", row.DeviceName, "reason", reason, "error", err)
	}
	return nil
}

// withRemark returns the row with the message of one remark, and sends the event if that message is new.
func (e *Executor) withRemark(row *tables.DRAAllocation, reason, message string) *tables.DRAAllocation {
	if row.Remarks[reason] == message {
		return row
	}
	if message != "" {
		e.deps.Events.Warn(podOf(row), reason, message)
	}
	return row.With(func(r *tables.DRAAllocation) { r.Remarks = r.Remarks.With(reason, message) })
}
