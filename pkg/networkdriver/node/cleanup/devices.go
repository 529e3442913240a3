// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cleanup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// restoreTimeout bounds the work on one device, which can include a driver rebind.
const restoreTimeout = time.Minute

// readJournal returns the devices of the journal, and an error for each entry that it cannot use.
func (n *nodeCleanup) readJournal() (rows []*tables.DRAAllocation, unreadable error) {
	managers := map[types.DeviceManagerType]device.Manager{}
	for _, manager := range n.managers {
		managers[manager.Type()] = manager
	}
	for _, e := range n.journal.Entries() {
		if e.Quarantine != "" {
			unreadable = errors.Join(unreadable, errors.New(e.Quarantine))
			continue
		}
		row, err := e.Restore(managers)
		if err != nil {
			file := filepath.Join(n.JournalDir, e.Name+".json")
			unreadable = errors.Join(unreadable, problem.Errorf("journal entry %s cannot be restored: %w", file, err).
				Fix("use the release that wrote it, or restore the device yourself and remove the file"))
			continue
		}
		rows = append(rows, row)
	}
	return rows, unreadable
}

// restoreDevices tries every device. The journal keeps those that fail.
func (n *nodeCleanup) restoreDevices(ctx context.Context, rows []*tables.DRAAllocation) error {
	renames, err := n.journal.PendingRenames()
	if err != nil {
		return err
	}
	n.host.LoadPendingRenames(renames)
	for _, row := range rows {
		err = errors.Join(err, n.restoreDevice(ctx, row))
	}
	return errors.Join(err, n.restoreNames(ctx))
}

func (n *nodeCleanup) restoreDevice(ctx context.Context, row *tables.DRAAllocation) error {
	ctx, cancel := context.WithTimeout(ctx, restoreTimeout)
	defer cancel()
	err := n.host.ReleaseAbandoned(ctx, row, n.journal.Uncommit)
	if err == nil {
		err = n.journal.Remove(row)
	}
	if err != nil {
		return fmt.Errorf("restore device %s of pod %s, which stays in the journal: %w", row.DeviceName, row.Pod(), err)
	}
	n.Logger.Info("Restored a device", "device", row.DeviceName, "pod", row.Pod())
	return nil
}

// restoreNames renames the interfaces whose names were taken when they returned, possibly by each other.
func (n *nodeCleanup) restoreNames(ctx context.Context) error {
	if err := n.host.Repair(ctx); err != nil {
		return err
	}
	renames, err := n.journal.PendingRenames()
	for _, rename := range renames {
		if !rename.Done {
			err = errors.Join(err, problem.Errorf("another interface has a name of device %s, such as %s",
				rename.Device, rename.Name).Fix("rename or delete that interface"))
		}
	}
	return err
}
