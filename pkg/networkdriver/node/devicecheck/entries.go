// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicecheck

import (
	"context"
	"errors"
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Journal is the part of the node's journal that a check uses.
type Journal interface {
	Save(row *tables.DRAAllocation, committed bool) error
	Remove(row *tables.DRAAllocation) error
}

// entries are the journal entries of one check.
type entries struct {
	Params
	owner tables.ClaimRef
	pool  string
	// rows has the entries that are in the journal, by device name.
	rows map[string]*tables.DRAAllocation
}

// save implements [conformance.Suite.Journal].
func (e *entries) save(snapshot device.Extended, cfg types.DeviceConfig) (forget func() error, err error) {
	info := snapshot.Info()
	row := &tables.DRAAllocation{
		DeviceName: info.Name, Manager: info.Manager, PreparedDevice: snapshot, Pool: e.pool, Config: cfg,
		ClaimNamespace: e.owner.Namespace, ClaimName: e.owner.Name, ClaimUID: e.owner.UID,
		PodName: e.owner.Name, PodUID: e.owner.UID, State: tables.StateReleasingPrepared,
	}
	return func() error {
		if err := e.Journal.Remove(row); err != nil {
			return err
		}
		delete(e.rows, row.DeviceName)
		return nil
	}, e.write(row)
}

// beginRebind implements [conformance.Suite.BeginRebind].
func (e *entries) beginRebind(ctx context.Context, next device.Extended) error {
	row := *e.rows[next.Info().Name]
	index, err := e.HostIndex(ctx, row.PreparedDevice)
	if err != nil {
		return fmt.Errorf("look for the link on the host: %w", err)
	}
	row.PreparedDevice = next
	row.IndexBeforeRebind = index
	return e.write(&row)
}

func (e *entries) write(row *tables.DRAAllocation) error {
	if err := e.Journal.Save(row, false); err != nil {
		return err
	}
	e.rows[row.DeviceName] = row
	return nil
}

// releaseInBackground adds the devices that still have an entry to the allocation table. Claims then cannot get those
// devices, and the agent retries their release.
func (e *entries) releaseInBackground(ctx context.Context) error {
	claim, err := e.Executor.Lock(ctx, e.owner.UID)
	if err != nil {
		return err
	}
	defer claim.Unlock()
	for _, row := range e.rows {
		err = errors.Join(err, claim.Restore(row))
	}
	return err
}
