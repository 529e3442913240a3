// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"fmt"
	"slices"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// updatePoolTable replaces the rows of the pool table with the published pools.
func (p *publisher) updatePoolTable(published []*tables.Pool) error {
	txn := p.db.WriteTxn(p.table)
	defer txn.Abort()
	for row := range p.table.All(txn) {
		if !slices.ContainsFunc(published, func(pool *tables.Pool) bool { return pool.Name == row.Name }) {
			if _, _, err := p.table.Delete(txn, row); err != nil {
				return fmt.Errorf("update pool %s in the pool table: %w", row.Name, err)
			}
		}
	}
	for _, pool := range published {
		if row, _, found := p.table.Get(txn, tables.PoolByName(pool.Name)); found && row.Equal(pool) {
			continue
		}
		if _, _, err := p.table.Insert(txn, pool); err != nil {
			return fmt.Errorf("update pool %s in the pool table: %w", pool.Name, err)
		}
	}
	txn.Commit()
	return nil
}

// hasFree reports whether the device, or one of its shares, is not prepared for any claim.
func hasFree(row *tables.DRADevice, allocations statedb.Table[*tables.DRAAllocation], txn statedb.ReadTxn) bool {
	shares := 1
	taken := 0
	if info := device.InfoOf(row.Dev); info.IsShared() {
		shares = info.Shares
	}
	for range allocations.List(txn, tables.AllocationsOf(row.Name)) {
		taken++
	}
	return taken < shares
}
