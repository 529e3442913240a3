// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Journal holds the node's checkpoints of the devices that are set up.
type Journal interface {
	// ID returns the ID by which records refer to the journal.
	ID() string
	// Entries returns the entries of the current boot.
	Entries() []*journal.Entry
	// Save writes a device's entry, Remove deletes it, and Quarantine records why it cannot be restored.
	Save(row *tables.DRAAllocation, committed bool) error
	Remove(row *tables.DRAAllocation) error
	Quarantine(device, reason string) error
	// Reread reads the entry of a quarantined device again. It returns nil if the entry is gone, which ends the quarantine.
	Reread(device string) (*journal.Entry, error)
	EndQuarantine(e *journal.Entry) error
}

// journaled returns the rows of the journal's entries by device. A row is Releasing if the device's Setup never
// completed, or if its claim is deleted, no longer has the device in its allocation, or is no longer reserved for the
// pod.
func (r *Restorer) journaled(isHeld func(*journal.Entry) bool) (map[string]*tables.DRAAllocation, error) {
	rows := map[string]*tables.DRAAllocation{}
	for _, e := range r.Journal.Entries() {
		if e.Quarantine != "" {
			continue
		}
		row, err := r.rowOf(e)
		if err != nil {
			reason := err.Error()
			r.Logger.Error("Device is quarantined", "device", e.Name, "claim", e.Claim(), "reason", reason)
			if err := r.Journal.Quarantine(e.Name, reason); err != nil {
				return nil, err
			}
			continue
		}
		holds := isHeld(e)
		if !e.Committed || !holds {
			row.Advance(tables.BeginRelease)
			r.Logger.Warn("Device is left over and will be released", "device", e.Name, "claim", e.Claim(), "pod", row.Pod(),
				"setUp", e.Committed, "allocated", holds)
		}
		rows[e.Name] = row
	}
	return rows, nil
}

// Recheck rereads the journal entry of a quarantined device. If the entry is usable now, the device is treated as at
// the agent's start: its claim keeps it, or it is released. A removed entry means that an administrator has fixed the
// device.
func (r *Restorer) Recheck(ctx context.Context, device string) error {
	e, err := r.Journal.Reread(device)
	if err == nil && e == nil {
		r.Logger.Info("Device is not quarantined any more, since its journal entry is gone", "device", device)
		return nil
	}
	var row *tables.DRAAllocation
	if err == nil {
		row, err = r.rowOf(e)
	}
	if err != nil {
		return r.Journal.Quarantine(device, err.Error())
	}
	claim, err := r.Claims.GetClaim(ctx, e.ClaimNamespace, e.ClaimName)
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	if !e.Committed || err != nil || !r.isHeldByEntryPod(claim, e) {
		row.Advance(tables.BeginRelease)
	}

	lock, err := r.Executor.Lock(ctx, e.ClaimUID)
	if err != nil {
		return err
	}
	defer lock.Unlock()
	if err := lock.Restore(row); err != nil {
		return r.Journal.Quarantine(device, err.Error())
	}
	r.Logger.Info("Device is not quarantined any more", "device", device, "claim", row.Claim(), "pod", row.Pod(),
		"releasing", row.State.Releasing())
	return r.Journal.EndQuarantine(e)
}

// rowOf restores the entry's device. An error is the reason to quarantine it.
func (r *Restorer) rowOf(e *journal.Entry) (row *tables.DRAAllocation, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("its journal entry cannot be restored: %w", err)
		}
	}()
	if e.Driver != r.DriverName {
		return nil, problem.Errorf("it belongs to driver %s, but this is %s", e.Driver, r.DriverName).
			Fix("restart the agent under the former driverName until the pods that have its devices are gone")
	}
	return e.Restore(r.managers)
}

// isHeldByEntryPod reports whether the claim, which may be nil, holds the device for the pod that the entry names. The
// device of a former pod is released and then reassigned, because that pod must not get it again.
func (r *Restorer) isHeldByEntryPod(claim *resourceapi.ResourceClaim, e *journal.Entry) bool {
	device := claiminfo.Device{Claim: e.ClaimUID, Driver: r.DriverName, Node: r.NodeName, Pool: e.Pool, Name: e.Row(nil).Allocated()}
	return claiminfo.Holds(claim, device) &&
		slices.ContainsFunc(claim.Status.ReservedFor, func(c resourceapi.ResourceClaimConsumerReference) bool { return c.UID == e.PodUID })
}

// withClaimsOf adds the claims of the journal's entries to the claims of the node's pods.
func withClaimsOf(entries []*journal.Entry, claims []*podClaim) []*podClaim {
	for _, e := range entries {
		known := slices.ContainsFunc(claims, func(c *podClaim) bool {
			return c.namespace == e.ClaimNamespace && c.name == e.ClaimName
		})
		if !known && e.Quarantine == "" {
			claims = append(claims, &podClaim{namespace: e.ClaimNamespace, name: e.ClaimName})
		}
	}
	return claims
}

// isQuarantined reports whether the device has an unreadable journal entry.
func (r *Restorer) isQuarantined(device string) bool {
	return slices.ContainsFunc(r.Journal.Entries(), func(e *journal.Entry) bool { return e.Name == device && e.Quarantine != "" })
}

func (r *Restorer) hasQuarantine() bool {
	return slices.ContainsFunc(r.Journal.Entries(), func(e *journal.Entry) bool { return e.Quarantine != "" })
}

// claimEntry assigns the device's journal entry to the row's claim. If the entry belongs to another claim, claimEntry
// drops it, because an agent without a journal has prepared the device in the meantime. noted is true if the claim
// already had an entry, in which case the record names the journal.
func (r *Restorer) claimEntry(ctx context.Context, row *tables.DRAAllocation, journaled map[string]*tables.DRAAllocation) (noted bool, err error) {
	if other := journaled[row.DeviceName]; other != nil && other.ClaimUID != row.ClaimUID {
		r.Logger.Warn("Dropped an outdated journal entry: another agent has since prepared the device for another claim",
			"device", row.DeviceName, "claim", row.Claim(), "pod", row.Pod(), "otherClaim", other.Claim(), "otherPod", other.Pod())
		delete(journaled, row.DeviceName)
		if err := r.drop(ctx, other); err != nil {
			return false, err
		}
	}
	if journaled[row.DeviceName] != nil {
		delete(journaled, row.DeviceName)
		return true, nil
	}
	return false, r.Journal.Save(row, !row.State.Releasing())
}

// drop removes the entry and the prepared device that was restored from it.
func (r *Restorer) drop(ctx context.Context, row *tables.DRAAllocation) error {
	claim, err := r.Executor.Lock(ctx, row.ClaimUID)
	if err != nil {
		return err
	}
	defer claim.Unlock()
	if err := r.Journal.Remove(row); err != nil {
		return err
	}
	return claim.Drop(ctx, row)
}
