// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"log/slog"

	"github.com/cilium/statedb"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/ipam/dhcp"
	"github.com/cilium/networkdriver/pkg/networkdriver/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// LifecycleParams are the dependencies of a [Lifecycle].
type LifecycleParams struct {
	Logger             *slog.Logger
	DB                 *statedb.DB
	Devices            statedb.Table[*tables.DRADevice]
	Allocations        statedb.RWTable[*tables.DRAAllocation]
	Faults             statedb.Table[*tables.DeviceHealth]
	Config             Config
	DriverName, BootID string

	// Node gives the executor access to the node's devices, links and files.
	Node executor.Dependencies
	// Containers has what the runtime's hooks do for each container. [NewLifecycle] sets the other fields.
	Containers nri.Params
	// Returning gets each claim that the agent reads at its start. It may be nil.
	Returning func(context.Context, *resourceapi.ResourceClaim) error
	// DHCP talks to the DHCP servers on the pods' networks.
	DHCP dhcp.Servers
	// The remaining fields are passed on to the fields of the same name in packages admission and allocation.
	Claims     allocation.ClaimGetter
	Networks   admission.Networks
	Pools      admission.Pools
	Classes    admission.Classes
	Permit     func(context.Context, *tables.DRAAllocation) error
	Events     admission.Events
	Managers   []device.Manager
	Status     allocation.StatusHints
	MayUse     func(s types.Sandbox, claim string) bool
	Observer   allocation.Observer
	Journal    allocation.Journal
	Addresses  allocation.RestoredAddresses
	Restored   func([]*tables.DRAAllocation)
	BeforeWork func(context.Context, allocation.Key) context.Context

	VirtualMachineOf admission.VirtualMachineOf
	ChoicesOf        admission.ChoicesOf
	Pool             func(name string) v2alpha1.CiliumNetworkDriverDevicePoolConfig
	Wishes           func() *wishes.Merged

	PrepareSlots, UnprepareSlots allocation.Slots

	ClaimMetrics *allocation.Metrics
	MoveMetrics  *executor.Metrics
}

// Lifecycle is the set of components that take a claim from Prepare to release.
type Lifecycle struct {
	Manager  *allocation.Manager
	Restorer *allocation.Restorer
	Hooks    *nri.Hooks
	// Reservations are the VFs that belong to claims which the agent has not prepared yet.
	Reservations *pools.Reservations
}

// NewLifecycle connects the components. The agent calls it with the real kernel and API server, and the simulation
// with simulated ones.
func NewLifecycle(p LifecycleParams) *Lifecycle {
	p.Node.RefusedHandlers = executor.Handlers(p.Config.RefusedRuntimeHandlers)
	leases := dhcp.Step{Servers: p.DHCP}
	p.Node.Leases = leases
	p.Node.AddressSteps = append([]executor.AddressStep{leases}, p.Node.AddressSteps...)
	exec := executor.New(p.Logger, p.DB, p.Allocations, p.Node, p.MoveMetrics)
	p.Containers.Logger, p.Containers.Events = p.Logger, p.Node.Events
	p.Containers.Devices, p.Containers.PreparedPods = exec, exec.PreparedPods
	hooks := nri.New(p.Containers)
	reservations, claims := &pools.Reservations{}, p.Claims
	if p.Returning != nil {
		claims = notingClaims{claims, p.Returning}
	}
	restorer := allocation.NewRestorer(allocation.RestorerParams{
		Reservations: reservations,
		Logger:       p.Logger, Executor: exec, Claims: claims, Managers: p.Managers, Observer: p.Observer,
		Journal: p.Journal, DriverName: p.DriverName, NodeName: p.Config.NodeName, BootID: p.BootID,
		Networks: p.Networks, Pools: p.Pools, Classes: p.Classes, Addresses: p.Addresses, Restored: p.Restored,
		NICs: func(names []string) (wishes.Node, error) { return readNICs(p.Logger, names, nil) },
	})
	checker := admission.New(admission.Params{
		Logger: p.Logger, DB: p.DB, Devices: p.Devices, Allocations: p.Allocations, Faults: p.Faults, Reservations: reservations, Node: exec,
		DriverName: p.DriverName, NodeName: p.Config.NodeName, BootID: p.BootID, Sandboxes: hooks,
		Networks: p.Networks, Pools: p.Pools, Classes: p.Classes, Permit: p.Permit, Events: p.Events,
		Unhooked: p.Config.GateHookPath == "", RDMAMode: rdma.Mode, SharedRDMA: p.Config.AllowSharedRDMA,
		KnowsClusterCIDRs: p.Config.ClusterCIDRs != "", VirtualMachineOf: p.VirtualMachineOf, ChoicesOf: p.ChoicesOf,
		Pool: p.Pool, Wishes: p.Wishes,
	})
	manager := allocation.New(allocation.Params{
		Logger: p.Logger, Executor: exec, Admission: checker, Restorer: restorer, Claims: p.Claims,
		Sandboxes: hooks, SandboxesOf: hooks.KnownSandboxesOf, Events: p.Node.Events, Metrics: p.ClaimMetrics,
		Status: p.Status, MayUse: p.MayUse, BeforeWork: p.BeforeWork,
		PrepareSlots: p.PrepareSlots, UnprepareSlots: p.UnprepareSlots,
	})
	manager.Enable(allocation.StepLease, allocation.StepProbe, allocation.StepLimit)
	return &Lifecycle{Manager: manager, Restorer: restorer, Hooks: hooks, Reservations: reservations}
}

// notingClaims passes each claim that it gets to note.
type notingClaims struct {
	allocation.ClaimGetter
	note func(context.Context, *resourceapi.ResourceClaim) error
}

func (c notingClaims) GetClaim(ctx context.Context, namespace, name string) (*resourceapi.ResourceClaim, error) {
	claim, err := c.ClaimGetter.GetClaim(ctx, namespace, name)
	if err != nil {
		return nil, err
	}
	return claim, c.note(ctx, claim)
}
