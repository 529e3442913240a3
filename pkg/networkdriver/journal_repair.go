// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
)

// journalRepairInterval is how long a deleted journal goes unnoticed. It is much shorter than the gate hook's wait for
// its file.
const journalRepairInterval = 2 * time.Second

// repairJournal rewrites deleted files of the journal. If a mounted directory itself was deleted, it stops the agent,
// so that kubelet starts a container with a new mount.
func (a *agent) repairJournal(ctx context.Context, health cell.Health) error {
	dirs := a.newJournal("")
	var failing logging.Problems[string]
	for concurrency.Sleep(ctx, journalRepairInterval) {
		crashpoint.Here(crashpoint.AgentTimer)
		var err error
		if s := a.startedSession(); s != nil {
			err = s.journal.Repair()
		}
		if lost := dirs.CheckMounts(); lost != nil {
			a.Logger.Error("The agent needs a restart, which restores the journal from the other copy", "reason", lost)
			err := fmt.Errorf("the agent must be restarted: %w", lost)
			a.Shutdowner.Shutdown(hive.ShutdownWithError(err))
			return err // Cilium's agent keeps running, and the NodeConfig then has the error.
		}
		if err == nil {
			if failing.Solved() {
				health.OK("The journal has both copies again")
			}
			continue
		}
		a.Logger.Log(ctx, failing.Level(err.Error(), slog.LevelWarn),
			"The journal has only one copy; mount both of its directories from the node, writable", "error", err)
		health.Degraded("The journal has only one copy", err)
	}
	return nil
}

// repairOwners rewrites the deleted owner files of prepared NICs.
func (a *agent) repairOwners(context.Context) error {
	if s := a.startedSession(); s != nil {
		return s.retakeNICs(ownership.NICs{Dir: nicowner.Default})
	}
	return nil
}

// retakeNICs makes the agent the owner of prepared NICs that have no owner.
func (s nodeState) retakeNICs(owners ownership.NICs) error {
	owns := func(row *tables.DRAAllocation) bool { return !row.State.Releasing() && !row.Config.AllocateOnly }
	for row := range s.allocations.All(s.db.ReadTxn()) {
		key := device.InfoOf(row.PreparedDevice).OwnerKey
		if key == "" || !owns(row) {
			continue
		}
		if owner, err := owners.Owner(key); err != nil || owner != nil {
			continue
		}
		if _, err := owners.Take(key, row.DeviceName); err != nil {
			return err
		}
		// The file may have been missing because the device was released just now.
		now, _, found := s.allocations.Get(s.db.ReadTxn(), tables.AllocationsByDevice(row.DeviceName))
		if !found || !owns(now) {
			if err := owners.GiveUp(key); err != nil {
				return err
			}
		}
	}
	return nil
}
