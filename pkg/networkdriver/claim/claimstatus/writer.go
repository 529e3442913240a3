// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package claimstatus keeps status.devices of ResourceClaims in step with the allocation table. Each entry has the
// device's conditions, its network data, and the record from which a restarted agent can restore the device.
package claimstatus

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cilium/statedb"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/required"
)

const (
	// writers is how many claims' statuses are written at the same time in the background.
	writers = 4
	// writeTimeout bounds one write in the background.
	writeTimeout = 15 * time.Second
	// coalesceTime is how long changes to a claim's devices are collected before they are written.
	coalesceTime = 100 * time.Millisecond
	// detachedTime replaces coalesceTime for a device that has left its sandbox as planned. Unprepare or the next sandbox
	// usually follows at once, so that state need not be written.
	detachedTime = 5 * time.Second
	// permanentRetry is the delay after a refused write, which needs new RBAC permissions or a driver update to
	// succeed.
	permanentRetry = 5 * time.Minute

	firstRetry, lastRetry = 200 * time.Millisecond, time.Minute
)

// WriterParams are the dependencies of a [Writer].
type WriterParams struct {
	Logger      *slog.Logger
	DB          *statedb.DB
	Allocations statedb.Table[*tables.DRAAllocation]
	// Faults lists the unhealthy devices.
	Faults statedb.Table[*tables.DeviceHealth]
	// Client is for Apply, whose callers wait.
	Client ClaimClient
	// Background is the client for Run, with its own rate limit.
	Background ClaimClient
	// Cache is the cache that both clients use.
	Cache *Cache
	// DriverName is the name under which the driver publishes devices.
	DriverName string
	NodeName   string
	// BootID is the kernel's boot ID, which is stored in each device's status data.
	BootID string
	// JournalID returns the ID of the node's journal, which is also stored there.
	JournalID func() string
	// Drops describes from memory what the rules have dropped of an interface's frames.
	Drops func(podinterface.Interface) (reason, message string)
	// Overlap describes a range of the cluster that a device's subnet overlaps, or returns "".
	Overlap func(*tables.DRAAllocation) string
	// MissedEviction says why the pod of an unhealthy device is not evicted although its pool asks for that, or "".
	MissedEviction func(*tables.DRAAllocation, *tables.DeviceHealth) string
}

// Writer maintains the entries for this node's devices in the status of claims. Apply writes synchronously, and Run
// writes in the background.
type Writer struct {
	WriterParams
	claims claimLocks // serialises writes and the use of a claim's *written
	// duplicates is nil until [Writer.SetDuplicates] is called.
	duplicates atomic.Pointer[func(*tables.DRAAllocation) string]

	mu         sync.Mutex // guards the fields below
	written    map[kubetypes.UID]*written
	withdrawn  map[kubetypes.UID]tables.ClaimRef
	unprepared map[kubetypes.UID]unprepared
	// doubted is true for a claim whose status someone else may have changed.
	doubted map[kubetypes.UID]bool
	// ending has the claims whose status Kubernetes is about to clear by itself.
	ending   map[kubetypes.UID]bool
	reported map[cause]bool // causes of failures that were logged
	queue    workqueue.TypedRateLimitingInterface[tables.ClaimRef]
}

// cause identifies a write failure, so that it is logged once. claim is empty if the failure affects all claims.
type cause struct {
	reason string
	claim  kubetypes.UID
}

// written is what the writer knows of one claim.
type written struct {
	wanted []deviceStatus // the entries last computed from the prepared devices
	known  bool           // whether the field named server matches the API server
	server []deviceStatus
	since  transitions
}

// NewWriter makes a Writer. It panics if a dependency is missing.
func NewWriter(p WriterParams) *Writer {
	required.Fields(p)
	return &Writer{
		ending:       map[kubetypes.UID]bool{},
		WriterParams: p,
		written:      map[kubetypes.UID]*written{},
		withdrawn:    map[kubetypes.UID]tables.ClaimRef{},
		unprepared:   map[kubetypes.UID]unprepared{},
		doubted:      map[kubetypes.UID]bool{},
		reported:     map[cause]bool{},
	}
}

var _ executor.StatusWriter = (*Writer)(nil)

// Apply implements [executor.StatusWriter].
func (w *Writer) Apply(ctx context.Context, claim tables.ClaimRef, rows []*tables.DRAAllocation) error {
	unlock, err := w.claims.lock(ctx, string(claim.UID))
	if err != nil {
		return err
	}
	defer unlock()
	w.mu.Lock()
	delete(w.withdrawn, claim.UID)
	delete(w.unprepared, claim.UID)
	w.mu.Unlock()

	statuses, err := w.statusesOf(rows)
	if err != nil {
		return err
	}
	err = w.write(ctx, w.Client, claim, w.cached(claim), statuses)
	if len(rows) > 0 {
		return err
	}
	if err != nil && !w.isGone(ctx, w.Client, claim, err) {
		return err
	}
	w.forget(claim)
	return nil
}

// Withdraw implements [executor.StatusWriter].
func (w *Writer) Withdraw(claim tables.ClaimRef) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.withdrawn[claim.UID] = claim
	w.enqueue(claim)
}

// Observe records a claim's status after a restart, and the devices that were restored from it. It does not write the
// status, because the restored rows lack their attachments until the runtime is connected.
func (w *Writer) Observe(claim *resourceapi.ResourceClaim, rows []*tables.DRAAllocation) {
	statuses, err := w.statusesOf(rows)
	if err != nil {
		return // the next write reports the error
	}
	server, since := statusesIn(claim.Status.Devices, w.owner())
	// The devices' health has not been checked yet either, so keep what the status reports.
	statuses = withHealth(statuses, server)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.written[claim.UID] = &written{wanted: statuses, known: true, server: server, since: since}
}

// Run writes the status of every claim whose prepared devices change, until the context ends. It skips writes that
// would change nothing.
func (w *Writer) Run(ctx context.Context) error {
	txn := w.DB.WriteTxn(w.Allocations)
	changes, err := w.Allocations.Changes(txn)
	txn.Commit()
	if err != nil {
		return fmt.Errorf("watch table %s: %w", w.Allocations.Name(), err)
	}
	defer changes.Close()

	queue := w.startQueue()
	var running sync.WaitGroup
	for range writers {
		running.Go(panics.Guard(func() { w.work(ctx, queue) }))
	}
	defer running.Wait()
	defer queue.ShutDown()
	running.Go(panics.Guard(func() { w.followFaults(ctx, queue) }))

	for {
		batch, watch := changes.Next(w.DB.ReadTxn())
		for change := range batch {
			queue.AddAfter(change.Object.ClaimRef(), writeDelay(change.Object))
		}
		if !concurrency.Wait(ctx, watch) {
			return nil
		}
	}
}

// followFaults queues the claims whose devices' health has changed.
func (w *Writer) followFaults(ctx context.Context, queue workqueue.TypedRateLimitingInterface[tables.ClaimRef]) {
	_, initialized := w.Faults.Initialized(w.DB.ReadTxn())
	if !concurrency.Wait(ctx, initialized) {
		return
	}
	known := map[string]*tables.DeviceHealth{}
	for first := true; ; first = false {
		txn := w.DB.ReadTxn()
		rows, changed := w.Faults.AllWatch(txn)
		now := map[string]*tables.DeviceHealth{}
		for row := range rows {
			now[row.Device] = row
		}
		for row := range w.Allocations.All(txn) {
			if first || known[row.DeviceName] != now[row.DeviceName] || known[row.Inventoried()] != now[row.Inventoried()] {
				queue.AddAfter(row.ClaimRef(), coalesceTime)
			}
		}
		known = now
		if !concurrency.Wait(ctx, changed) {
			return
		}
	}
}

func (w *Writer) startQueue() workqueue.TypedRateLimitingInterface[tables.ClaimRef] {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.queue = workqueue.NewTypedRateLimitingQueue(
		workqueue.NewTypedItemExponentialFailureRateLimiter[tables.ClaimRef](firstRetry, lastRetry))
	for _, claim := range w.withdrawn {
		w.queue.Add(claim)
	}
	for _, u := range w.unprepared {
		w.queue.Add(u.claim)
	}
	return w.queue
}

func (w *Writer) work(ctx context.Context, queue workqueue.TypedRateLimitingInterface[tables.ClaimRef]) {
	for {
		claim, shutdown := queue.Get()
		if shutdown {
			return
		}
		switch err := w.reconcile(ctx, claim); {
		case err == nil:
			queue.Forget(claim)
			w.forgetReports(claim)
		case ctx.Err() != nil:
		case isRefused(err):
			w.report(claim, err, "The API server refuses the claim's status, which stays out of date until the cause is fixed")
			queue.Forget(claim)
			queue.AddAfter(claim, permanentRetry)
		default:
			w.report(claim, err, "Claim status could not be written, trying again")
			queue.AddRateLimited(claim)
		}
		queue.Done(claim)
	}
}

// reconcile updates the claim's status to match its prepared devices.
func (w *Writer) reconcile(ctx context.Context, claim tables.ClaimRef) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	unlock, err := w.claims.lock(ctx, string(claim.UID))
	if err != nil {
		return err
	}
	defer unlock()

	// A release deletes the rows and then sets the mark. Rows that were read before the mark could be out of date.
	withdrawn := w.takeWithdrawn(claim)
	rows := statedb.Collect(w.Allocations.List(w.DB.ReadTxn(), tables.AllocationsByClaim(claim.UID)))
	if len(rows) == 0 && !withdrawn {
		return w.writeUnprepared(ctx, claim)
	}
	if len(rows) == 0 && w.isEnding(claim) {
		w.forget(claim)
		return nil
	}
	if err := w.update(ctx, claim, rows, withdrawn); err != nil {
		if withdrawn {
			w.mu.Lock()
			w.withdrawn[claim.UID] = claim
			w.mu.Unlock()
		}
		return err
	}
	if len(rows) == 0 {
		w.forget(claim)
	}
	return nil
}

// update writes the status, unless the prepared devices are unchanged or the API server already has that status. The
// caller holds the claim's lock.
func (w *Writer) update(ctx context.Context, claim tables.ClaimRef, rows []*tables.DRAAllocation, withdrawn bool) error {
	statuses, err := w.statusesOf(rows)
	if err != nil {
		return err
	}
	k := w.cached(claim)
	if err := w.verify(ctx, claim, k); err != nil {
		return err
	}
	if !withdrawn && equalStatuses(statuses, k.wanted) {
		return nil
	}
	wanted := statuses
	if k.known && !equalStatuses(statuses, k.wanted) && equalStatuses(k.wanted, withHealth(statuses, k.wanted)) {
		// Only the health has changed. Keep the rest of the status, which restored devices may not reflect yet.
		statuses = withHealth(k.server, statuses)
	}
	if k.known && equalStatuses(statuses, k.server) {
		k.wanted = wanted
		return nil
	}
	if err = w.write(ctx, w.Background, claim, k, statuses); err == nil {
		k.wanted = wanted
	}
	if err != nil && w.isGone(ctx, w.Background, claim, err) {
		w.Logger.Debug("Claim is gone or not allocated to this node any more, its status needs no update", "claim", claim, "uid", claim.UID)
		w.forget(claim)
		return nil
	}
	return err
}

func (w *Writer) statusesOf(rows []*tables.DRAAllocation) ([]deviceStatus, error) {
	statuses, err := statusesOf(rows, w.NodeName, w.BootID, w.JournalID())
	if err != nil {
		return nil, err
	}
	byName := map[string]*tables.DRAAllocation{}
	for _, row := range rows {
		byName[row.Allocated()] = row
	}
	for i := range statuses {
		s := &statuses[i]
		row := byName[types.ShareName(s.Device, s.Share)]
		s.Health = w.presentHealth(row, rows)
		s.Drops = w.dropsOf(row, rows)
		if twice := w.allocatedTwice(row); twice != "" {
			s.Conflicts = twice
		}
	}
	return statuses, nil
}

// presentHealth returns the content of the condition Healthy. rows are those of the device's claim.
func (w *Writer) presentHealth(row *tables.DRAAllocation, rows []*tables.DRAAllocation) deviceHealth {
	faults := tables.HealthOf(w.DB.ReadTxn(), w.Faults, row)
	health := healthOf(faults).withNote(w.MissedEviction(row, faults)).withLoss(row.Attachment)
	health = health.withLease(row.Config.Lease()).withRules(row, rows)
	return health.withOverlap(w.Overlap(row)).withRemarks(row.Remarks)
}

// allocatedTwice describes the device's addresses that IPAM has also given to another device, or returns "".
func (w *Writer) allocatedTwice(row *tables.DRAAllocation) string {
	describe := w.duplicates.Load()
	if describe == nil {
		return ""
	}
	return problem.Truncate((*describe)(row), maxMessageLen)
}

// Causes returns the reasons of the device's conditions Healthy and UniqueAddresses that report a problem. rows are
// those of its claim.
func (w *Writer) Causes(row *tables.DRAAllocation, rows []*tables.DRAAllocation) (causes []string) {
	if reason := w.presentHealth(row, rows).Reason; reason != conditionHealthy {
		causes = append(causes, reason)
	}
	if row.Probe.Conflicts != "" || w.allocatedTwice(row) != "" {
		causes = append(causes, reasonDuplicateAddress)
	}
	return causes
}

// withHealth returns a copy of statuses with each device's health copied from the matching entry of others.
func withHealth(statuses, others []deviceStatus) []deviceStatus {
	healths := map[string]deviceHealth{}
	for _, s := range others {
		healths[s.key()] = s.Health
	}
	statuses = slices.Clone(statuses)
	for i := range statuses {
		statuses[i].Health = healths[statuses[i].key()]
	}
	return statuses
}

// takeWithdrawn reports whether the claim's entries are marked for removal, and clears the mark.
func (w *Writer) takeWithdrawn(claim tables.ClaimRef) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, withdrawn := w.withdrawn[claim.UID]
	delete(w.withdrawn, claim.UID)
	return withdrawn
}

// cached returns the writer's state for the claim. The caller holds the claim's lock.
func (w *Writer) cached(claim tables.ClaimRef) *written {
	w.mu.Lock()
	defer w.mu.Unlock()
	k := w.written[claim.UID]
	if k == nil {
		k = &written{}
		w.written[claim.UID] = k
	}
	return k
}

func (w *Writer) forget(claim tables.ClaimRef) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.written, claim.UID)
	delete(w.ending, claim.UID)
	delete(w.unprepared, claim.UID)
	delete(w.doubted, claim.UID)
	w.Cache.remove(claim.UID)
}

// forgetReports drops the logged failures of a claim that needs no further write.
func (w *Writer) forgetReports(claim tables.ClaimRef) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.reported, func(c cause, _ bool) bool { return c.claim == claim.UID })
}

// IsHeld implements [executor.ClaimReader].
func (w *Writer) IsHeld(ctx context.Context, row *tables.DRAAllocation) (bool, error) {
	claim, err := w.Background.GetClaim(ctx, row.ClaimNamespace, row.ClaimName)
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	device := claiminfo.Device{
		Claim: row.ClaimUID, Driver: w.DriverName, Node: w.NodeName, Pool: row.Pool, Name: row.Allocated(),
	}
	return err == nil && claiminfo.Holds(claim, device), err
}

func (w *Writer) owner() Owner { return Owner{Driver: w.DriverName, Node: w.NodeName} }

// write applies the statuses; the caller holds the claim's lock.
func (w *Writer) write(ctx context.Context, client ClaimClient, claim tables.ClaimRef, k *written, statuses []deviceStatus) error {
	since := transitionsOf(statuses, k.since, time.Now())
	k.known = false // after a failure, the status on the API server is unknown
	if err := client.ApplyClaimStatus(ctx, applyConfigOf(claim, w.DriverName, statuses, since), w.owner()); err != nil {
		return w.explain(err)
	}
	*k = written{wanted: statuses, known: true, server: statuses, since: since}
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.reported, func(c cause, _ bool) bool { return c.claim == "" || c.claim == claim.UID })
	return nil
}

func equalStatuses(a, b []deviceStatus) bool {
	return slices.EqualFunc(a, b, func(x, y deviceStatus) bool {
		ips := slices.Equal(x.IPs, y.IPs) // an empty list and nil both mean no addresses
		x.IPs, y.IPs = nil, nil
		if x.Data != y.Data {
			x.Data, y.Data = sortedKeys([]byte(x.Data)), sortedKeys([]byte(y.Data))
		}
		return ips && reflect.DeepEqual(x, y)
	})
}

// claimLocks serializes the calls for each claim.
type claimLocks struct{ concurrency.KeyLocks[string] }

// lock waits until no other call for the claim is running, or until the context ends.
func (l *claimLocks) lock(ctx context.Context, uid string) (unlock func(), err error) {
	unlock, err = l.Lock(ctx, uid)
	if err != nil {
		return nil, fmt.Errorf("wait for an earlier call for the same claim: %w", err)
	}
	return unlock, nil
}
