// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"context"
	"encoding/json"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// unprepared is a claim whose status lists devices that the node does not have for it.
type unprepared struct {
	claim tables.ClaimRef
	// cause is the error of the last Prepare. It is empty if there was none since the agent started.
	cause string
}

// Recheck reads the status of each of the node's claims, and writes those that are not as the writer left them.
func (w *Writer) Recheck() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for row := range w.Allocations.All(w.DB.ReadTxn()) {
		w.doubted[row.ClaimUID] = true
		w.enqueue(row.ClaimRef())
	}
	for _, u := range w.unprepared {
		w.enqueue(u.claim)
	}
}

// SetDuplicates sets the source of the messages about addresses that IPAM has allocated twice.
func (w *Writer) SetDuplicates(describe func(*tables.DRAAllocation) string) {
	w.duplicates.Store(&describe)
	w.Refresh()
}

// Refresh computes the entries of all claims again, and writes those that have changed.
func (w *Writer) Refresh() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for row := range w.Allocations.All(w.DB.ReadTxn()) {
		w.enqueue(row.ClaimRef())
	}
}

// NotPrepared makes the claim's entries say that their devices are not prepared, until the next [Writer.Apply].
func (w *Writer) NotPrepared(claim tables.ClaimRef, cause string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unprepared[claim.UID] = unprepared{claim, cause}
	w.enqueue(claim)
}

// enqueue does nothing before [Writer.Run], which starts with all claims. The caller holds w.mu.
func (w *Writer) enqueue(claim tables.ClaimRef) {
	if w.queue != nil {
		w.queue.Add(claim)
	}
}

// read returns the node's entries as the API server has them. A claim that is gone has none.
func (w *Writer) read(ctx context.Context, claim tables.ClaimRef) ([]deviceStatus, transitions, error) {
	present, err := w.Background.GetClaim(ctx, claim.Namespace, claim.Name)
	if apierrors.IsNotFound(err) || err == nil && present.UID != claim.UID {
		return nil, nil, nil
	} else if err != nil {
		return nil, nil, err
	}
	w.Cache.put(present)
	statuses, since := statusesIn(present.Status.Devices, w.owner())
	return statuses, since, nil
}

// verify makes the next update write a doubted claim if its status has changed. The caller holds the claim's lock.
func (w *Writer) verify(ctx context.Context, claim tables.ClaimRef, k *written) error {
	if !w.swapDoubted(claim, false) {
		return nil
	}
	server, _, err := w.read(ctx, claim)
	if err != nil {
		w.swapDoubted(claim, true)
	} else if !equalStatuses(server, k.server) {
		k.known = false
		k.wanted = nil
	}
	return err
}

func (w *Writer) swapDoubted(claim tables.ClaimRef, doubted bool) (before bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before = w.doubted[claim.UID]
	w.doubted[claim.UID] = doubted
	return before
}

// writeUnprepared carries out [Writer.NotPrepared]. The caller holds the lock of a claim without prepared devices.
func (w *Writer) writeUnprepared(ctx context.Context, claim tables.ClaimRef) error {
	w.mu.Lock()
	u, found := w.unprepared[claim.UID]
	w.mu.Unlock()
	if !found {
		return nil // a Prepare may have written the status and be about to insert the rows
	}
	server, since, err := w.read(ctx, claim)
	if err != nil {
		return err
	}
	statuses := slices.Clone(server)
	for i, s := range server {
		statuses[i] = s.notPrepared(u.cause)
	}
	if len(server) == 0 {
		w.forget(claim)
	}
	if equalStatuses(statuses, server) {
		return nil
	}
	return w.write(ctx, w.Background, claim, &written{since: since}, statuses)
}

// notPrepared returns the entry without what the pod has lost. It keeps the rest of the record, from which the next
// Prepare takes the VF and the key of the reservation.
func (s deviceStatus) notPrepared(cause string) deviceStatus {
	message := "the device could not be prepared again: " + cause
	switch {
	case cause != "":
	case s.Reason == claimdevices.ReasonNotPrepared:
		return s // The agent's previous run may have known the cause.
	default:
		message = "the node has rebooted, and the device has not been prepared again yet"
	}
	return deviceStatus{
		Pool: s.Pool, Device: s.Device, Share: s.Share, Data: withoutAddresses(s.Data),
		Ready: metav1.ConditionFalse, Reason: claimdevices.ReasonNotPrepared,
		Message: problem.Truncate(message, maxMessageLen),
	}
}

func withoutAddresses(data string) string {
	record, err := types.DecodeRecord([]byte(data))
	if err != nil || record.Config.Joined == nil {
		return data
	}
	record.Config.Joined.Addresses = nil
	record.Config.Joined.Routes = nil
	record.ServiceAddresses = nil
	record.Version = types.RecordVersion
	raw, err := json.Marshal(record)
	if err != nil {
		return data
	}
	return sortedKeys(raw)
}
