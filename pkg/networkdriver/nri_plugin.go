// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/networkdriver/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// NRIPlugin connects package nri to the agent. The plugin itself exists only with a session, whose hooks it serves.
type NRIPlugin struct {
	db *statedb.DB
	// needs are the tables that must be complete before the first hook.
	needs []initializable
}

type initializable interface {
	Initialized(statedb.ReadTxn) (bool, <-chan struct{})
}

// NewNRIPlugin starts nothing.
func NewNRIPlugin(db *statedb.DB, devices statedb.RWTable[*tables.DRADevice],
	allocations statedb.Table[*tables.DRAAllocation],
) NRIPlugin {
	return NRIPlugin{db: db, needs: []initializable{allocations, devices}}
}

func (NRIPlugin) build(s *session) *nri.Plugin {
	a := s.agent
	return nri.NewPlugin(a.Config.NRISocketPath, a.Config.NRIPluginIndex, s.Hooks, a.metrics.nri, a.Logger)
}

// connectRuntime connects to the runtime when both tables are complete.
func (s *session) connectRuntime(ctx context.Context, _ cell.Health) error {
	p := s.agent.NRI
	for _, table := range p.needs {
		if _, complete := table.Initialized(p.db.ReadTxn()); !wait(ctx, complete) {
			return nil
		}
	}
	return s.nri.Run(ctx)
}
