// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"context"
	"maps"
	"sync"

	"github.com/cilium/networkdriver/internal/agent/podinterface"
	"github.com/cilium/networkdriver/internal/util/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// FollowInterfaces calls work in a goroutine for each wanted interface that has a network and is in a pod, until the
// context ends. When the interface leaves its pod, the context of work ends. When its lease changes, work starts again.
//
// Deprecated: The allocation manager schedules the work on interfaces.
func (e *Executor) FollowInterfaces(ctx context.Context, wanted func(*tables.DRAAllocation) bool,
	work func(context.Context, *tables.DRAAllocation)) {
	var running sync.WaitGroup
	defer running.Wait()
	followed := map[podinterface.Revision]context.CancelFunc{}
	for ctx.Err() == nil {
		rows, changed := e.Rows()
		ended := maps.Clone(followed)
		for _, i := range podinterface.Of(rows) {
			if i.Link() == nil || i.Config().Joined == nil || !wanted(i.Row()) {
				continue
			}
			delete(ended, i.Revision())
			if followed[i.Revision()] == nil {
				ctx, cancel := context.WithCancel(ctx)
				followed[i.Revision()] = cancel
				running.Go(panics.Guard(func() { work(ctx, i.Row()) }))
			}
		}
		for revision, cancel := range ended {
			cancel()
			delete(followed, revision)
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// SetLease replaces the lease of a row from [Executor.FollowInterfaces]. A nil lease removes the address from the pod.
//
// Deprecated: Use [Executor.MaintainLease].
func (e *Executor) SetLease(ctx context.Context, seen *tables.DRAAllocation, lease *types.Lease) error {
	return e.setLease(ctx, podinterface.Interface{Members: []*tables.DRAAllocation{seen}}, lease)
}

// SetProbeResult records the result of duplicate address detection for a row from [Executor.FollowInterfaces].
//
// Deprecated: Use [Executor.ProbeAddresses].
func (e *Executor) SetProbeResult(ctx context.Context, seen *tables.DRAAllocation, result tables.ProbeResult) error {
	return e.setProbeResult(ctx, podinterface.Interface{Members: []*tables.DRAAllocation{seen}}, result)
}
