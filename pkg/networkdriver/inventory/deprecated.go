// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package inventory forwards to internal/agent/device/inventory.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package inventory

import (
	"log/slog"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/internal/agent/device/inventory"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

type (
	Inventory = inventory.Inventory
	Report    = inventory.Report
)

const ReportTableName = inventory.ReportTableName

var ReportByManager = inventory.ReportByManager

func New(
	log *slog.Logger, db *statedb.DB, devices statedb.RWTable[*tables.DRADevice], reports statedb.RWTable[*Report], allocations statedb.Table[*tables.DRAAllocation],
) *Inventory {
	return inventory.New(log, db, devices, reports, allocations)
}

func NewReportTable(db *statedb.DB) (statedb.RWTable[*Report], error) {
	return inventory.NewReportTable(db)
}
