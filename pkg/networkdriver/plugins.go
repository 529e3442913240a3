// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"fmt"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/networkdriver/dra"
)

// connectRuntime connects to the runtime when the prepared devices are restored and the inventory is complete.
func (s *session) connectRuntime(ctx context.Context, _ cell.Health) error {
	_, restored := s.allocations.Initialized(s.db.ReadTxn())
	_, discovered := s.devices.Initialized(s.db.ReadTxn())
	if !wait(ctx, restored) || !wait(ctx, discovered) {
		return nil
	}
	rows, _ := s.Manager.Executor.Rows()
	s.spoofing.Prepare(rows) // The runtime would wait for this in its first request.
	return s.nri.Run(ctx)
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
