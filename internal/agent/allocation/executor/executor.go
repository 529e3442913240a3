// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package executor carries out the steps of a claim's life cycle on this node: it sets devices up, moves their links
// into and out of pods, repairs drift and releases them. It runs no loop and never decides when a step is due; package
// allocation does that.
//
// The executor is the only writer of the allocation table, whose rows describe prepared devices. A row is added by
// [Claim.Prepare] or, after a restart, by [Executor.Restore]. [Executor.Attach] and [Executor.Detach] move its link, and
// [Claim.Release] deletes it. Every step holds the locks of its claims from its first read of a row to its last change.
// A device that is being released is never attached again, even if the release fails halfway.
package executor

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cilium/statedb"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/internal/util/keylock"
	"github.com/cilium/networkdriver/internal/util/watchable"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// undoTimeout bounds what goes on after the caller has given up: taking back what was attached or set up.
const undoTimeout = 10 * time.Second

// Executor changes prepared devices and their rows. Steps for different claims run concurrently.
type Executor struct {
	log     *slog.Logger
	db      *statedb.DB
	table   statedb.RWTable[*tables.DRAAllocation]
	deps    Dependencies
	metrics *Metrics

	// locks are of claims, by UID: whoever has a claim's lock may change its rows, devices and links. Who needs several
	// takes them in the order of the UIDs and takes no further one.
	locks keylock.Locks[kubetypes.UID]
	// pods are those with rows, from the table: a look into that would be most of what events of other pods cost.
	pods atomic.Pointer[map[kubetypes.UID]struct{}]
	// sandboxEnded fires when a pod that has a Releasing device loses a sandbox.
	sandboxEnded watchable.Signal
	// restored completes the table.
	restored func(statedb.WriteTxn)
}

// New returns the executor that owns the table. The table counts as initialized after [Executor.Restore].
func New(log *slog.Logger, db *statedb.DB, table statedb.RWTable[*tables.DRAAllocation], deps Dependencies,
	metrics *Metrics) *Executor {
	txn := db.WriteTxn(table)
	defer txn.Commit()
	e := &Executor{
		log: log, db: db, table: table, deps: deps, metrics: metrics,
		restored: table.RegisterInitializer(txn, "restore"),
	}
	e.indexPods(txn)
	return e
}

// Rows returns all prepared devices, and a channel that is closed when they change.
func (e *Executor) Rows() ([]*tables.DRAAllocation, <-chan struct{}) {
	rows, changed := e.table.AllWatch(e.db.ReadTxn())
	return statedb.Collect(rows), changed
}

// RowsOfClaim returns the claim's prepared devices without taking the claim's lock.
func (e *Executor) RowsOfClaim(claim kubetypes.UID) []*tables.DRAAllocation {
	return e.rowsOf(claim, nil)
}

// SandboxEnded returns a channel that is closed when a sandbox ends that may have been blocking a release.
func (e *Executor) SandboxEnded() <-chan struct{} { return e.sandboxEnded.Changed() }

// Restore adds the rows of devices that a previous run of the agent prepared, and marks the table as complete.
// [Executor.Run] releases the devices whose release was in progress.
func (e *Executor) Restore(rows []*tables.DRAAllocation) error {
	changes := make([]change, len(rows))
	for i, row := range rows {
		changes[i] = put(row)
	}
	if err := e.update(changes...); err != nil {
		return err
	}
	e.deps.Gate.CloseOtherGates(claimsOf(rows))
	e.deps.Metadata.RestoreSpecs()
	txn := e.db.WriteTxn(e.table)
	defer txn.Commit()
	e.restored(txn)
	return nil
}

// Validate reports what about the configuration the device cannot do.
func (e *Executor) Validate(dev types.Device, config types.DeviceConfig) error {
	return e.deps.Devices.Validate(dev, config)
}

// HasDevices says whether the pod has a device. It is what every sandbox event of every pod on the node pays for: one
// map lookup.
func (e *Executor) HasDevices(pod kubetypes.UID) bool {
	_, ok := (*e.pods.Load())[pod]
	return ok
}

// InPlace says whether every device of the pod is in this sandbox, to stay.
func (e *Executor) InPlace(pod kubetypes.UID, sandboxID string) bool {
	for row := range e.table.List(e.db.ReadTxn(), tables.AllocationsByPod(pod)) {
		if row.Releasing || !attachedTo(row, sandboxID) {
			return false
		}
	}
	return true
}

// Claim is a claim whose lock is held: until [Claim.Unlock] nobody else changes its rows, its devices or their links.
type Claim struct {
	exec *Executor
	uid  kubetypes.UID
	// Unlock lets the next one at it.
	Unlock func()
}

// Lock waits until no other caller holds the claim's lock, or until the context ends. The claim need not have rows.
func (e *Executor) Lock(ctx context.Context, claim kubetypes.UID) (*Claim, error) {
	unlock, err := e.locks.Lock(ctx, claim)
	if err != nil {
		return nil, fmt.Errorf("wait for an earlier call for the same claim: %w", err)
	}
	return &Claim{exec: e, uid: claim, Unlock: unlock}, nil
}

// lockPod takes the locks of all claims of the pod, and returns the pod's rows as they are then, in the order of their
// keys.
func (e *Executor) lockPod(ctx context.Context, pod kubetypes.UID) (rows []*tables.DRAAllocation, unlock func(), err error) {
	for {
		claims := claimsOf(e.rowsOfPod(pod))
		if unlock, err = e.lockAll(ctx, claims); err != nil {
			return nil, nil, fmt.Errorf("an earlier attach or detach is still going on: %w", err)
		}
		rows = e.rowsOfPod(pod)
		if !slices.ContainsFunc(rows, func(row *tables.DRAAllocation) bool { return !slices.Contains(claims, row.ClaimUID) }) {
			return rows, unlock, nil
		}
		unlock() // another claim of the pod was prepared meanwhile
	}
}

func (e *Executor) rowsOfPod(pod kubetypes.UID) []*tables.DRAAllocation {
	return statedb.Collect(e.table.List(e.db.ReadTxn(), tables.AllocationsByPod(pod)))
}

func (e *Executor) lockAll(ctx context.Context, claims []kubetypes.UID) (unlock func(), err error) {
	var held []func()
	unlock = func() {
		for _, unlock := range held {
			unlock()
		}
	}
	for _, claim := range claims {
		next, err := e.locks.Lock(ctx, claim)
		if err != nil {
			unlock()
			return nil, err
		}
		held = append(held, next)
	}
	return unlock, nil
}

// claimsOf returns the UIDs of the rows' claims, each once, in their order.
func claimsOf(rows []*tables.DRAAllocation) []kubetypes.UID {
	var claims []kubetypes.UID
	for _, row := range rows {
		claims = append(claims, row.ClaimUID)
	}
	slices.Sort(claims)
	return slices.Compact(claims)
}

func attachedTo(row *tables.DRAAllocation, sandboxID string) bool {
	return row.Attachment != nil && row.Attachment.SandboxID == sandboxID
}

// describe names the row's device the way errors and logs do.
func describe(row *tables.DRAAllocation) string {
	return fmt.Sprintf("device %s (claim %s, request %s)", row.DeviceName, row.Claim(), row.Request)
}

// change is what becomes of one row.
type change struct {
	// row says which: by pool, device, claim and pod.
	row *tables.DRAAllocation
	// next makes of the row as it is the row that is to be; nil is no row, on either side.
	next func(present *tables.DRAAllocation) *tables.DRAAllocation
}

// put makes the row what it is given as.
func put(row *tables.DRAAllocation) change {
	return change{row, func(*tables.DRAAllocation) *tables.DRAAllocation { return row }}
}

// remove deletes the row if it is there.
func remove(row *tables.DRAAllocation) change {
	return change{row, func(*tables.DRAAllocation) *tables.DRAAllocation { return nil }}
}

// update is the only function that changes rows: it makes all of the changes at once, or none on an error. A row that
// is another claim's by now, or another pod's, counts as none and is never changed.
func (e *Executor) update(changes ...change) error {
	txn := e.db.WriteTxn(e.table)
	defer txn.Abort()
	changed := false
	for _, c := range changes {
		var present *tables.DRAAllocation
		holder, _, found := e.table.Get(txn, tables.AllocationByKey(tables.AllocationKey(c.row.Pool, c.row.DeviceName)))
		if found && holder.ClaimUID == c.row.ClaimUID && holder.PodUID == c.row.PodUID {
			present = holder
		}
		next := c.next(present)
		var err error
		switch {
		case reflect.DeepEqual(next, present):
			continue
		case next == nil:
			_, _, err = e.table.Delete(txn, present)
		case found && present == nil:
			return fmt.Errorf("device %s is still held by claim %s (uid %s) of pod %s (uid %s)",
				holder.DeviceName, holder.Claim(), holder.ClaimUID, holder.Pod(), holder.PodUID)
		default:
			_, _, err = e.table.Insert(txn, next)
		}
		if err != nil {
			return fmt.Errorf("row of device %s in table %s: %w", c.row.DeviceName, e.table.Name(), err)
		}
		changed = true
	}
	if changed {
		e.indexPods(txn)
		txn.Commit()
	}
	return nil
}

// notePods notes which pods have rows, within the transaction that makes it so.
func (e *Executor) indexPods(txn statedb.ReadTxn) {
	pods := map[kubetypes.UID]struct{}{}
	for row := range e.table.All(txn) {
		pods[row.PodUID] = struct{}{}
	}
	e.pods.Store(&pods)
}

// edit changes the row if it is there, and returns it as it is then, nil if it is not.
func (e *Executor) edit(row *tables.DRAAllocation, edit func(*tables.DRAAllocation)) (now *tables.DRAAllocation, err error) {
	err = e.update(change{row, func(present *tables.DRAAllocation) *tables.DRAAllocation {
		if present != nil {
			now = present.With(edit)
		}
		return now
	}})
	return now, err
}

// setError records in the row why the last step failed.
func setError(row *tables.DRAAllocation, message string) { row.Error, row.PodFault = message, false }
