// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claim

import (
	"context"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/ptp"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/required"
)

// newConsumers returns the cache of the node's pods, which also serves the rules.
func newConsumers(s shared, records *journal.Journal, changed pod.RulesChanged, host HostNetNS,
) (*consumers.Checker, consumers.Annotations, pod.Specs) {
	pods := &consumers.Checker{
		Driver: s.Driver.Name(), Node: s.Config.NodeName, Client: s.API.Core, PriorityClient: s.API.PriorityCore,
		DB: s.Tables.DB, Devices: s.Tables.Devices, Allocations: s.Tables.Allocations,
		ClaimsToReprepare: records.ClaimsToReprepare, Events: s.Events,
		Pool: s.Usage.Pools.Named, Governing: s.Usage.Governing, HostNetNS: host,
	}
	required.Fields(pods)
	pods.OnPodChange(changed)
	return pods, pods.WatchAnnotations(), pods
}

func newReservations(pods *consumers.Checker) *pools.Reservations {
	return &pools.Reservations{IsListed: pods.Lists}
}

// admitting has the components that admission asks.
type admitting struct {
	cell.In

	Executor     *executor.Executor
	Hooks        *nri.Hooks
	Resolver     *ipam.Resolver
	Reservations *pools.Reservations
	Consumers    *consumers.Checker
	Annotations  consumers.Annotations
	Clocks       ptp.Clocks
	Rules        pod.Rules
}

func admissionParams(s shared, a admitting) admission.Params {
	permit := func(ctx context.Context, row *tables.DRAAllocation) error {
		if err := s.API.CheckCRDs(ctx); err != nil {
			return err
		}
		if err := s.Kinds.Permit(row.PreparedDevice, row.Config, a.Consumers.PoolOf(row)); err != nil {
			return err
		}
		if err := a.Consumers.Permit(ctx, row); err != nil {
			return err
		}
		if err := a.Clocks.Permit(row); err != nil {
			return err
		}
		return a.Rules.Permit(ctx, row)
	}
	applied := s.Usage.Pools
	return admission.Params{
		Logger: s.Logger, DB: s.Tables.DB, Devices: s.Tables.Devices, Allocations: s.Tables.Allocations,
		Faults: s.Tables.Faults, Events: s.Events,
		DriverName: s.Driver.Name(), NodeName: s.Config.NodeName, BootID: s.Driver.BootID,
		Node: a.Executor, Sandboxes: a.Hooks, Reservations: a.Reservations, Permit: permit,
		Networks: a.Resolver, Classes: s.API.Classes, Pools: applied, Pool: applied.Named, Wishes: applied.Merged.Load,
		Unhooked: s.Config.GateHookPath == "", RDMAMode: rdma.Mode, SharedRDMA: s.Config.AllowSharedRDMA,
		KnowsCluster:     s.Cluster.IsComplete,
		VirtualMachineOf: consumers.VMs{Checker: a.Consumers}.Read, ChoicesOf: a.Annotations.Read,
	}
}
