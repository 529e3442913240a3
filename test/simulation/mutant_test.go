// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package simulation

import (
	"context"
	"sync"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/internal/agent/allocation"
	"github.com/cilium/networkdriver/internal/agent/allocation/executor"
	"github.com/cilium/networkdriver/internal/agent/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// mutant takes away something that the driver needs, from outside of it. A simulation that does not notice is no good.
type mutant struct {
	// noCDI: the runtime resolves no CDI devices. noHook: containers start without a look at the claim's sandbox.
	// noGroups: that does not look whose IOMMU groups the nodes are of.
	noCDI, noHook, noGroups bool
	// admitAll: no container is refused for another pod's claim.
	admitAll bool
	// noReassign: claims are not reassigned to the next pod.
	noReassign bool
	// blind: no device is seen to have changed.
	blind bool
	// neverCommits: no journal entry is ever committed.
	neverCommits bool
	// forgetful: the journal keeps nothing.
	forgetful bool
	// anyLink: what is moved need not be the link that was there when the VF was looked at.
	anyLink bool
	// noReprepareMarker: the agent does not record that a claim has lost devices while kubelet considers it prepared.
	noReprepareMarker bool
	// freeInUse: devices are freed whether or not a sandbox that runs has them.
	freeInUse bool
	// letGo: Unprepare lets go of the claim's lock once the link is home, and no row says that it is being released.
	letGo bool
	// undescribed: what pods read of their devices stays as it was before they had them. keepFiles: it is not removed.
	undescribed, keepFiles bool
	// keepDriver: the driver of a VF stays when it is freed. keepMAC: so does the address that the PF has fixed for it. oldGroup: its IOMMU
	// group is taken for the one that it was set up with at first. openGates: gates stay open.
	keepDriver, keepMAC, oldGroup, openGates bool
	// takeTaken: an address is allocated although it has another owner. returnFirst: an address is released before the
	// link returns to the host. noteLate: the journal records an address after the API server does. keepAll: the agent
	// does not look for leaked addresses.
	takeTaken, returnFirst, noteLate, keepAll bool
	// forgetOwn: the journal lacks the addresses of a physical NIC. forgetShareID: the journal lacks the ID of a share.
	// endedIsFree: nothing is released for a deleted link. trustPlugin: a NIC stays as its CNI plugin left it.
	forgetOwn, forgetShareID, endedIsFree, trustPlugin bool
}

// noted returns what the journal is told of the row.
func (m mutant) noted(row *tables.DRAAllocation) *tables.DRAAllocation {
	return row.With(func(r *tables.DRAAllocation) {
		if m.forgetShareID {
			r.ShareID = ""
		}
		if m.forgetOwn {
			d := *plain(r.PreparedDevice)
			d.note.Own = nil
			r.PreparedDevice = d.known()
		}
	})
}

// unprepare answers kubelet's request.
func (m mutant) unprepare(ctx context.Context, a *agentRun, claim kubetypes.UID) error {
	params := a.Manager.Params
	switch {
	case m.freeInUse:
		params.Sandboxes = noSandboxes{}
		params.SandboxesOf = func(kubetypes.UID) ([]executor.Sandbox, error) { return nil, nil }
	case m.letGo:
		// The work is done in a room of its own, whose locks keep nobody out; the real one's is held but for Free.
		held, err := params.Executor.Lock(ctx, claim)
		if err != nil {
			return err
		}
		unlock := sync.OnceFunc(held.Unlock)
		defer unlock()
		node := &simNode{a}
		deps := node.dependencies()
		deps.Devices = lettingGo{node, unlock}
		params.Executor = executor.New(params.Logger, a.db, neverReleasing{a.allocations}, deps,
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
	return t.RWTable.Insert(txn, row.With(func(r *tables.DRAAllocation) { r.Releasing = false }))
}

func (neverReleasing) RegisterInitializer(statedb.WriteTxn, string) func(statedb.WriteTxn) {
	return nil
}

type noSandboxes struct{}

func (noSandboxes) Sandboxes(string) []executor.Sandbox { return nil }

// take has the keeper take addresses for the row.
func (m mutant) take(ctx context.Context, keeper *ipam.Keeper, row *tables.DRAAllocation, note func(*tables.DRAAllocation) error,
) (*tables.DRAAllocation, error) {
	if !m.noteLate {
		return keeper.Allocate(ctx, row, note)
	}
	taken, err := keeper.Allocate(ctx, row, func(*tables.DRAAllocation) error { return nil })
	if err == nil {
		err = note(taken)
	}
	return taken, err
}
