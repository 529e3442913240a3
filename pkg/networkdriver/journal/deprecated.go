// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package journal forwards to internal/agent/journal.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package journal

import (
	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/internal/agent/journal"
)

type (
	Entry      = journal.Entry
	Params     = journal.Params
	Journal    = journal.Journal
	LastConfig = journal.LastConfig
)

const TableName = journal.TableName

var ByName = journal.ByName

func NewTable(db *statedb.DB) (statedb.RWTable[*Entry], error) {
	return journal.NewTable(db)
}

func New(p Params) *Journal {
	return journal.New(p)
}
