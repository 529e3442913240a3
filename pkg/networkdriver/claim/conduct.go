// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claim

import (
	"context"

	"github.com/cilium/hive/cell"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/usage"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicecell"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

func managerParams(s shared, exec *executor.Executor, checker *admission.Checker, restorer *allocation.Restorer,
	writer *claimstatus.Writer, hooks *nri.Hooks, pods *consumers.Checker, metrics *allocation.Metrics,
) allocation.Params {
	return allocation.Params{
		Logger: s.Logger, Executor: exec, Admission: checker, Restorer: restorer,
		Claims: s.API.PriorityClaims, Status: writer,
		Sandboxes: hooks, SandboxesOf: hooks.KnownSandboxesOf, MayUse: pods.MayUse,
		Events: s.Events, Metrics: metrics,
	}
}

// newChanges returns the queue through which the rules reach the manager, which is built from them.
func newChanges() (allocation.Changes, pod.RulesChanged) {
	changes := allocation.NewChanges()
	return changes, changes.Add
}

func failedMembers(manager *allocation.Manager) devicecell.FailedMembers {
	return manager.SetFailedMembers
}

func newReturningClaims(s shared, reservations *pools.Reservations) allocation.ReturningClaims {
	return allocation.ReturningClaims{
		Claims: s.API.PriorityClaims, Networks: s.API.Networks, Reservations: reservations, Pools: s.Usage.Pools,
		DriverName: s.Driver.Name(), NodeName: s.Config.NodeName,
	}
}

// restoring has the components that a restore asks or fills.
type restoring struct {
	cell.In

	Journal      *journal.Journal
	Claims       allocation.ReturningClaims
	Managers     devicecell.Managers
	Resolver     *ipam.Resolver
	Addresses    *ipam.BackgroundAllocator
	Executor     *executor.Executor
	Writer       *claimstatus.Writer
	Reservations *pools.Reservations
	Owners       ownership.NICs
}

func restorerParams(s shared, r restoring) allocation.RestorerParams {
	restored := func(rows []*tables.DRAAllocation) {
		s.Usage.ReclaimNICs(s.Logger, r.Owners, rows)
		for _, row := range rows {
			r.Reservations.EndWait(row.ClaimUID)
		}
	}
	return allocation.RestorerParams{
		Logger: s.Logger, DriverName: s.Driver.Name(), NodeName: s.Config.NodeName, BootID: s.Driver.BootID,
		Journal: r.Journal, Claims: r.Claims, Managers: r.Managers,
		Networks: r.Resolver, Pools: s.Usage.Pools, Classes: s.API.Classes, Addresses: r.Addresses,
		Executor: r.Executor, Observer: r.Writer, Reservations: r.Reservations, Restored: restored,
		NICs: func(names []string) (wishes.NodeFacts, error) { return usage.ReadNICs(s.Logger, names, nil) },
	}
}

func newStartup(s shared, restorer *allocation.Restorer, records *journal.Journal, mover *links.Mover,
	checker *consumers.Checker,
) *allocation.Startup {
	// Two components must know the node's pods before the restore ends.
	listPods := func(ctx context.Context) ([]*corev1.Pod, error) {
		pods, err := s.API.ListPods(ctx)
		if err == nil {
			checker.Assume(pods)
			s.Kinds.NotePods(pods)
		}
		return pods, err
	}
	return &allocation.Startup{
		Restorer: restorer, Journal: records, Mover: mover, Pods: listPods, Phases: s.Phases,
		FromSavedConfig: s.Driver.FromSavedConfig,
	}
}
