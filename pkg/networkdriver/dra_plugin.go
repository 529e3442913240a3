// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"fmt"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/networkdriver/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// DRAPlugin connects package dra to the agent. The plugin itself exists only with a session, because the NodeConfig has
// the name that it registers with kubelet.
type DRAPlugin struct {
	db          *statedb.DB
	devices     statedb.Table[*tables.DRADevice]
	allocations statedb.Table[*tables.DRAAllocation]
	faults      statedb.Table[*tables.DeviceHealth]
	pools       statedb.RWTable[*tables.Pool]
}

// NewDRAPlugin starts nothing. The plugin publishes what the first three tables hold, and writes the table of pools.
func NewDRAPlugin(db *statedb.DB, devices statedb.RWTable[*tables.DRADevice],
	allocations statedb.Table[*tables.DRAAllocation], faults statedb.RWTable[*tables.DeviceHealth],
	pools statedb.RWTable[*tables.Pool],
) DRAPlugin {
	return DRAPlugin{db: db, devices: devices, allocations: allocations, faults: faults, pools: pools}
}

func (p DRAPlugin) build(s *session) *dra.Driver {
	a := s.agent
	return dra.New(dra.Params{
		Logger: s.log, DB: p.db, Devices: p.devices, Allocations: p.allocations, Faults: p.faults, Pools: p.pools,
		Client: a.Clientset, PriorityClient: a.PriorityClient, Claims: s.Manager, Metadata: s.metadata,
		Runtime: comparedRuntime{s.nri, s.compared}, Metrics: a.metrics.dra, Health: s.health,
		Config: dra.Config{
			DriverName: s.spec.DriverName, NodeName: s.node, KubeletRootDir: a.Config.KubeletRootDir,
			RetryInterval: time.Duration(s.spec.DraRegistrationRetryInterval) * time.Second,
			Timeout:       time.Duration(s.spec.DraRegistrationTimeout) * time.Second,
			MaxAttempts:   int(s.spec.DraRegistrationMaxAttempts),
		},
	}, dra.Sources{NodeUID: a.node.uid.Get, Reconnected: a.node.reconnected.Changed, Promises: s.Promises})
}

// serveKubelet registers with kubelet once the runtime is connected. Before that, nothing could move a prepared device
// into its pod.
func (s *session) serveKubelet(ctx context.Context, _ cell.Health) error {
	if err := s.nri.WaitConnected(ctx); err != nil {
		return err
	}
	s.agent.NetManagers.AwaitLinkRules(ctx) // This happens once after a boot, so that no Prepare has to wait.
	return s.kubelet.Run(ctx)
}

// comparedRuntime reports the container runtime as connected only once the restored devices have been compared with the
// claims. No claim may be prepared before that.
type comparedRuntime struct {
	dra.Runtime
	compared <-chan struct{}
}

// WaitConnected implements [dra.Runtime].
func (r comparedRuntime) WaitConnected(ctx context.Context) error {
	if !wait(ctx, r.compared) {
		return fmt.Errorf("the API server has not answered since the agent was started, "+
			"so the claims' devices are unknown: %w", ctx.Err())
	}
	return r.Runtime.WaitConnected(ctx)
}
