// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package executor carries out the steps of a claim's life cycle on this node: it sets devices up, moves their links
// into and out of pods, repairs drift and releases them. It runs no loop and never decides when a step is due; package
// allocation does that.
//
// The executor is the only writer of the allocation table, whose rows describe prepared devices. A row is added by
// [Claim.Prepare] or, after a restart, by [Executor.Restore]. [Executor.AttachFor] and [Executor.Detach] move its link,
// and [Claim.Release] deletes it. Every step holds the locks of its claims from its first read of a row to its last
// change, except for [Executor.ConfirmAddresses].
// A device that is being released is never attached again, even if the release fails halfway.
package executor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/cilium/statedb"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/required"
)

const (
	// MoveTimeout is how long callers let the attach, detach or repair of one pod's devices take, including any
	// [AddressStep]. Together with undoTimeout, it stays below the limit of the agent's liveness check.
	MoveTimeout = 40 * time.Second
	// undoTimeout bounds the rollback of a failed attach or Prepare, which runs even if the caller has given up. A VF's
	// card may reset it twice meanwhile, for the VLAN and for the move.
	undoTimeout = 2*nicdriver.Timeout + 10*time.Second
)

var errPodBusy = errors.New("an earlier attach or detach is still running")

// Executor changes prepared devices and their rows. Steps for different claims run concurrently.
type Executor struct {
	log     *slog.Logger
	db      *statedb.DB
	table   statedb.RWTable[*tables.DRAAllocation]
	deps    Dependencies
	metrics *Metrics

	// locks has one lock for each claim UID. Only its holder may change the claim's rows, devices and links. A caller
	// that needs several locks takes them all at once, in the order of their UIDs.
	locks concurrency.KeyLocks[kubetypes.UID]
	// attempts has the attaches that are in progress.
	attempts attempts
	// sandboxEnded fires when a pod that has a Releasing device loses a sandbox.
	sandboxEnded concurrency.Signal
	// gateClocks has the PTP clock that the last gate of each device got, by the name of the device.
	gateClocks sync.Map
	// restored marks the table as initialized.
	restored func(statedb.WriteTxn)
}

// New returns the executor that owns the table. The table counts as initialized after [Executor.Restore]. New
// panics if a dependency is missing, which is a mistake in the program.
func New(log *slog.Logger, db *statedb.DB, table statedb.RWTable[*tables.DRAAllocation], deps Dependencies,
	metrics *Metrics) *Executor {
	required.Fields(deps)
	txn := db.WriteTxn(table)
	defer txn.Commit()
	return &Executor{
		log: log, db: db, table: table, deps: deps, metrics: metrics,
		restored: table.RegisterInitializer(txn, "restore"),
	}
}

// Rows returns all prepared devices, and a channel that is closed when they change.
func (e *Executor) Rows() ([]*tables.DRAAllocation, <-chan struct{}) {
	rows, changed := e.table.AllWatch(e.db.ReadTxn())
	return statedb.Collect(rows), changed
}

// Changes returns an iterator over the changes of the rows. The caller must close it.
func (e *Executor) Changes() (statedb.ChangeIterator[*tables.DRAAllocation], error) {
	txn := e.db.WriteTxn(e.table)
	defer txn.Commit()
	return e.table.Changes(txn)
}

// ChangedClaims returns the claims whose rows have changed since the last call, and a channel that is closed at the
// next change.
func (e *Executor) ChangedClaims(changes statedb.ChangeIterator[*tables.DRAAllocation]) ([]kubetypes.UID, <-chan struct{}) {
	claims := sets.New[kubetypes.UID]()
	batch, more := changes.Next(e.db.ReadTxn())
	for change := range batch {
		claims.Insert(change.Object.ClaimUID)
	}
	return sets.List(claims), more
}

// RowsOfClaim returns the claim's prepared devices without taking the claim's lock.
func (e *Executor) RowsOfClaim(claim kubetypes.UID) []*tables.DRAAllocation {
	return e.rowsOf(claim, nil)
}

// SandboxEnded returns a channel that is closed when a sandbox ends that may have been blocking a release.
func (e *Executor) SandboxEnded() <-chan struct{} { return e.sandboxEnded.Changed() }

// Restore adds the rows of devices that a previous run of the agent prepared, and marks the table as complete.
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

// Validate returns an error if the device does not support the configuration.
func (e *Executor) Validate(dev types.Device, config types.DeviceConfig) error {
	return e.deps.Devices.Validate(dev, config)
}

// HasDevices reports whether the pod has a prepared device. Every sandbox event on the node calls it, so it costs one
// index lookup.
func (e *Executor) HasDevices(pod kubetypes.UID) bool {
	_, _, ok := e.table.Get(e.db.ReadTxn(), tables.AllocationsByPod(pod))
	return ok
}

// InPlace reports whether the sandbox's containers can use every interface of the pod.
func (e *Executor) InPlace(pod kubetypes.UID, sandboxID string) bool {
	if !e.HasDevices(pod) {
		return true
	}
	in := commonAttachment(e.RowsOfPod(pod))
	return in != nil && in.SandboxID == sandboxID
}

// Claim is a claim whose lock is held. Nobody else changes its rows, devices or links until Unlock is called.
type Claim struct {
	exec *Executor
	uid  kubetypes.UID
	// Unlock releases the lock.
	Unlock func()
}

// Lock waits until no other caller holds the claim's lock, or until the context ends. The claim need not have rows.
func (e *Executor) Lock(ctx context.Context, claim kubetypes.UID) (*Claim, error) {
	unlock, err := e.lockAll(ctx, []kubetypes.UID{claim})
	if err != nil {
		return nil, fmt.Errorf("wait for an earlier call for the same claim: %w", err)
	}
	return &Claim{exec: e, uid: claim, Unlock: unlock}, nil
}

// lockPod takes the locks of all of the pod's claims, and returns the pod's current rows in the order of their keys.
func (e *Executor) lockPod(ctx context.Context, pod kubetypes.UID,
) (rows []*tables.DRAAllocation, unlock func(), err error) {
	return e.lockPodWith(ctx, pod, e.lockAll)
}

func (e *Executor) lockPodWith(ctx context.Context, pod kubetypes.UID,
	lock func(context.Context, []kubetypes.UID) (unlock func(), _ error),
) (rows []*tables.DRAAllocation, unlock func(), err error) {
	for {
		claims := claimsOf(e.RowsOfPod(pod))
		unlock, err = lock(ctx, claims)
		if err != nil {
			return nil, nil, fmt.Errorf("%w: %w", errPodBusy, err)
		}
		rows = e.RowsOfPod(pod)
		unlocked := func(row *tables.DRAAllocation) bool { return !slices.Contains(claims, row.ClaimUID) }
		if !slices.ContainsFunc(rows, unlocked) {
			return rows, unlock, nil
		}
		unlock() // another claim of the pod was prepared meanwhile
	}
}

// RowsOfPod returns the prepared devices of a pod.
func (e *Executor) RowsOfPod(pod kubetypes.UID) []*tables.DRAAllocation {
	return statedb.Collect(e.table.List(e.db.ReadTxn(), tables.AllocationsByPod(pod)))
}

// lockAll takes the claims' locks once none of the claims has a confirmation. It holds no lock while it waits for one.
func (e *Executor) lockAll(ctx context.Context, claims []kubetypes.UID) (unlock func(), err error) {
	for {
		unlock, err = e.takeLocks(ctx, claims)
		if err != nil {
			return nil, err
		}
		running := e.attempts.confirming(claims...)
		if len(running) == 0 {
			return unlock, nil
		}
		unlock()
		select {
		case <-running[0].done:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (e *Executor) takeLocks(ctx context.Context, claims []kubetypes.UID) (unlock func(), err error) {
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

// claimsOf returns the distinct UIDs of the rows' claims, sorted.
func claimsOf(rows []*tables.DRAAllocation) []kubetypes.UID {
	var claims []kubetypes.UID
	for _, row := range rows {
		claims = append(claims, row.ClaimUID)
	}
	slices.Sort(claims)
	return slices.Compact(claims)
}

func releasing(row *tables.DRAAllocation) bool { return row.State.Releasing() }

func attachedTo(row *tables.DRAAllocation, sandboxID string) bool {
	return row.Attachment != nil && row.Attachment.SandboxID == sandboxID
}

// change is an update of one row.
type change struct {
	// row identifies the row by its pool, device, claim and pod.
	row *tables.DRAAllocation
	// next computes the new row from the table's current row. As the argument or the result, nil means that there is no
	// row.
	next func(present *tables.DRAAllocation) *tables.DRAAllocation
}

// put inserts or replaces the row.
func put(row *tables.DRAAllocation) change {
	return change{row, func(*tables.DRAAllocation) *tables.DRAAllocation { return row }}
}

// remove deletes the row if it exists.
func remove(row *tables.DRAAllocation) change {
	return change{row, func(*tables.DRAAllocation) *tables.DRAAllocation { return nil }}
}

// update is the only function that changes rows. It applies all changes in one transaction, or none after an error. It
// treats a row that now belongs to another claim or pod as absent, and never changes such a row.
func (e *Executor) update(changes ...change) error {
	txn := e.db.WriteTxn(e.table)
	defer txn.Abort()
	var changed [][2]*tables.DRAAllocation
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
			return tables.StillHeld(holder, c.row.ClaimNamespace)
		default:
			_, _, err = e.table.Insert(txn, next)
		}
		if err != nil {
			return fmt.Errorf("row of device %s in table %s: %w", c.row.DeviceName, e.table.Name(), err)
		}
		changed = append(changed, [2]*tables.DRAAllocation{present, next})
	}
	if changed != nil {
		txn.Commit()
	}
	for _, rows := range changed {
		e.logAddresses(rows[0], rows[1])
	}
	return nil
}

// edit changes the table's version of the row and returns the result. It returns nil if the row does not exist.
func (e *Executor) edit(row *tables.DRAAllocation, edit func(*tables.DRAAllocation),
) (now *tables.DRAAllocation, err error) {
	err = e.update(change{row, func(present *tables.DRAAllocation) *tables.DRAAllocation {
		if present != nil {
			now = present.With(edit)
		}
		return now
	}})
	return now, err
}

// editOrLog is [Executor.edit] for a caller that goes on after a failure.
func (e *Executor) editOrLog(row *tables.DRAAllocation, edit func(*tables.DRAAllocation)) {
	if _, err := e.edit(row, edit); err != nil {
		e.log.Error("Cannot write a row of the allocation table", "error", err)
	}
}

// setError records in the row why the last step failed.
func setError(row *tables.DRAAllocation, err error) {
	row.Error = ""
	row.PodFault = false
	row.Drifted = false
	if err != nil {
		row.Error = problem.Report(err).Error()
	}
}
