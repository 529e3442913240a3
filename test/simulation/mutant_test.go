// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"sync"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/test/agenttest"
)

// mutant disables one safeguard of the driver from the outside. The simulation must detect every mutant.
type mutant struct {
	// noCDI: the runtime resolves no CDI devices. noHook: containers start without the gate hook. noGroups: the hook
	// does not check which devices the IOMMU groups belong to.
	noCDI, noHook, noGroups bool
	// admitAll: no container is refused for another pod's claim.
	admitAll bool
	// noReassign: claims are not reassigned to the next pod.
	noReassign bool
	// blind: drift is never detected.
	blind bool
	// neverCommits: no journal entry is ever committed.
	neverCommits bool
	// forgetful: the journal keeps nothing.
	forgetful bool
	// anyLink: the link that is moved need not be the one that existed when the VF was checked.
	anyLink bool
	// noReprepareMarker: the agent does not record that a claim has lost devices while kubelet considers it prepared.
	noReprepareMarker bool
	// freeInUse: devices are released even if a running sandbox has them.
	freeInUse bool
	// letGo: Unprepare drops the claim's lock once the link is back on the host, and does not mark the device as
	// Releasing.
	letGo bool
	// undescribed: metadata files are not updated after an attach. keepFiles: they are never removed.
	undescribed, keepFiles bool
	// keepDriver: a released VF keeps the claim's driver. keepMAC: it keeps its administrative MAC address. oldGroup:
	// its IOMMU group is assumed never to change. openGates: gates stay open.
	keepDriver, keepMAC, oldGroup, openGates bool
	// takeTaken: an address is allocated although it has another owner. returnFirst: an address is released before the
	// link returns to the host. noteLate: the journal records an address after the API server does. keepAll: the agent
	// does not look for leaked addresses.
	takeTaken, returnFirst, noteLate, keepAll bool
	// releaseWithSource: the source of a migration releases the address that its target shares.
	releaseWithSource bool
	// forgetOwn: the journal lacks the addresses of a physical NIC. forgetShareID: the journal lacks the ID of a share.
	// endedIsFree: nothing is released for a deleted link. trustPlugin: a NIC stays as its CNI plugin left it.
	forgetOwn, forgetShareID, endedIsFree, trustPlugin bool
	// forgetPF: the journal does not say that a VF belongs to a share of its PF.
	forgetPF bool
}

// cells replaces the job that the mutant breaks.
func (m mutant) cells(a *agentRun) []cell.Cell {
	switch {
	case m.keepAll:
		return []cell.Cell{agenttest.ReplaceJob("addresses", agenttest.Idle)}
	case m.noReassign:
		return []cell.Cell{agenttest.ReplaceJob("claim-steps", func(ctx context.Context) {
			if a.Jobs.Phases.Wait(ctx, phase.Serving) {
				a.Manager.Enable(allocation.StepLease, allocation.StepProbe, allocation.StepRepair, allocation.StepRules,
					allocation.StepRelease, allocation.StepRecheck, allocation.StepReleaseOrphan)
			}
			<-ctx.Done()
		})}
	}
	return nil
}

// noted returns the form of the prepared device that the journal receives.
func (m mutant) noted(row *tables.DRAAllocation) *tables.DRAAllocation {
	return row.With(func(r *tables.DRAAllocation) {
		if m.forgetShareID {
			r.ShareID = ""
		}
		if m.forgetPF && r.Config.PFShare != nil {
			r.Config.PFShare = nil
			r.ShareID = ""
		}
		if m.forgetOwn {
			d := *r.PreparedDevice.(*device)
			d.note.Own = nil
			r.PreparedDevice = &d
		}
	})
}

// unprepare answers kubelet's request.
func (m mutant) unprepare(ctx context.Context, a *agentRun, claim kubetypes.UID) error {
	params := a.Manager.Params
	switch {
	case m.freeInUse:
		params.Sandboxes = noSandboxes{}
		params.SandboxesOf = func(kubetypes.UID) ([]types.Sandbox, error) { return nil, nil }
	case m.letGo:
		// The work runs in a separate executor, whose locks exclude nothing. The real executor's lock is held except
		// during Free.
		held, err := params.Executor.Lock(ctx, claim)
		if err != nil {
			return err
		}
		unlock := sync.OnceFunc(held.Unlock)
		defer unlock()
		node := &simNode{a}
		deps := a.ForExecutor
		deps.Devices = lettingGo{node, unlock}
		params.Executor = executor.New(params.Logger, a.Tables.DB, neverReleasing{a.Tables.Allocations}, deps,
			must(executor.NewMetrics(prometheus.NewRegistry())))
	default:
		return a.Manager.Unprepare(ctx, claim)
	}
	return allocation.New(params).Unprepare(ctx, claim)
}

type lettingGo struct {
	*simNode
	unlock func()
}

func (w lettingGo) Free(ctx context.Context, dev types.Device, config types.DeviceConfig) error {
	w.unlock()
	return w.simNode.Free(ctx, dev, config)
}

type neverReleasing struct {
	statedb.RWTable[*tables.DRAAllocation]
}

func (t neverReleasing) Insert(txn statedb.WriteTxn, row *tables.DRAAllocation) (*tables.DRAAllocation, bool, error) {
	return t.RWTable.Insert(txn, row.With(func(r *tables.DRAAllocation) { r.Advance(tables.CancelRelease) }))
}

func (neverReleasing) RegisterInitializer(statedb.WriteTxn, string) func(statedb.WriteTxn) {
	return nil
}

type noSandboxes struct{}

func (noSandboxes) Sandboxes(string) []types.Sandbox { return nil }

// take allocates the device's addresses.
func (m mutant) take(ctx context.Context, allocator executor.Addresses, row *tables.DRAAllocation, note func(*tables.DRAAllocation) error,
) (*tables.DRAAllocation, error) {
	if !m.noteLate {
		return allocator.Allocate(ctx, row, note)
	}
	taken, err := allocator.Allocate(ctx, row, func(*tables.DRAAllocation) error { return nil })
	if err == nil {
		err = note(taken)
	}
	return taken, err
}
