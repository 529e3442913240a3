// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/required"
)

// staticPodUID is the annotation of a mirror pod that holds the UID by which the runtime knows the static pod.
const staticPodUID = "kubernetes.io/config.hash"

// readers is how many claims are read at the same time.
const readers = 8

// firstRetry and lastRetry bound the pauses between requests to an API server that does not answer.
const firstRetry, lastRetry = 200 * time.Millisecond, time.Minute

// Observer receives each claim's status after a restart, and the devices that were restored from it.
type Observer interface {
	Observe(claim *resourceapi.ResourceClaim, rows []*tables.DRAAllocation)
	// Withdraw is the method of the same name in [executor.StatusWriter]. It makes the claim's status match the rows.
	Withdraw(claim tables.ClaimRef)
	// NotPrepared makes the claim's status say that its devices are not prepared.
	NotPrepared(claim tables.ClaimRef, cause string)
}

// RestoredAddresses is what the restorer needs from IPAM.
type RestoredAddresses interface {
	// CheckOwnership returns an error unless the addresses in the row are allocated to the row's device.
	CheckOwnership(ctx context.Context, row *tables.DRAAllocation) error
	// Retain keeps the addresses of a device that cannot be restored and is left in its pod.
	Retain(claim kubetypes.UID, device string)
}

// RestorerParams are the dependencies of a [Restorer].
type RestorerParams struct {
	Logger *slog.Logger
	// Executor receives the rows.
	Executor   *executor.Executor
	Claims     ClaimGetter
	Managers   []device.Manager
	Observer   Observer
	Journal    Journal
	DriverName string
	NodeName   string
	// BootID is the kernel's current boot ID. Devices that were set up in another boot are no longer prepared.
	BootID string
	// Networks verifies a record's network settings, which the claim does not contain. Pools and Classes define what
	// claims may request.
	Networks admission.Networks
	Pools    admission.Pools
	Classes  admission.Classes
	// NICs describes the node's NICs that have one of the names.
	NICs func(names []string) (wishes.NodeFacts, error)
	// Addresses verifies a record's addresses, and retains those of a device that is left in its pod.
	Addresses RestoredAddresses
	// Reservations receives the VFs that were prepared and are not restored.
	Reservations *pools.Reservations
	// Restored receives all restored devices before they appear in the table.
	Restored func(rows []*tables.DRAAllocation)
}

// Restorer rebuilds the allocation table after a restart of the agent from the node's journal and the records in the
// claims' statuses.
type Restorer struct {
	RestorerParams
	managers map[types.DeviceManagerType]device.Manager
	// journalOnly is true once RestoreFromJournal has inserted rows.
	journalOnly bool
}

// NewRestorer returns a Restorer.
func NewRestorer(p RestorerParams) *Restorer {
	required.Fields(p)
	r := &Restorer{RestorerParams: p, managers: map[types.DeviceManagerType]device.Manager{}}
	for _, m := range p.Managers {
		r.managers[m.Type()] = m
	}
	return r
}

// podClaim is a claim that pods of this node use.
type podClaim struct {
	namespace, name string
	pods            []podUse
	// live holds the node's pods that have not terminated, by their UIDs in the API and in the runtime.
	live   map[kubetypes.UID]bool
	object *resourceapi.ResourceClaim // nil if the claim no longer exists
	// left is true if one of the claim's devices is left in its pod, because it has neither a valid record nor a usable
	// journal entry.
	left bool
}

type podUse struct {
	pod       *corev1.Pod
	generated bool // the claim is from a template, so the pod must own it
}

// Restore inserts every device in the journal into the allocation table. A record is a device's data in a claim's
// status. Restore also inserts every device whose record proves that it is prepared for one of the node's pods. It
// ignores terminated pods.
//
// The journal holds everything that was done on this node since it booted, so it takes precedence. A device with an
// entry is set up for the entry's claim, and is released if the claim no longer holds it. A record that has this
// journal's ID is ignored if the journal has no entry for its device. There is one exception: if an agent without the
// journal wrote a newer record, the entry is dropped. Records that name no journal come from an older agent, and get an
// entry.
//
// Anyone who can edit a claim's status can write records. A record therefore counts only if it matches the claim's
// allocation on this node, its reservation, and the device. A device with an invalid record is left in its pod, with a
// warning. A record from another boot is not restored, so Prepare sets the device up again.
//
// If the same device is allocated to two claims from the same pool, the claim with fewer shares of PFs gets the device, or
// else the older one, and a warning is logged for the other. If the pools differ, both claims get the device, and the
// publisher reports the conflict.
//
// After [Restorer.RestoreFromJournal], Restore reaches the same result and corrects the devices that are already in the
// table. No claim may be prepared between the two calls.
//
// Restore retries an unreachable API server. If the context ends first, Restore restores nothing.
func (r *Restorer) Restore(ctx context.Context, pods []*corev1.Pod) error {
	claims, err := readClaims(ctx, r.Logger, r.Claims, withClaimsOf(r.Journal.Entries(), claimsOf(pods)))
	if err != nil {
		return err
	}
	journaled, err := r.journaled(func(e *journal.Entry) bool {
		return slices.ContainsFunc(claims, func(c *podClaim) bool {
			return r.isHeldByEntryPod(c.object, e)
		})
	})
	if err != nil {
		return err
	}
	slices.SortFunc(claims, func(a, b *podClaim) int {
		return cmp.Or(cmp.Compare(r.pfShares(a.object), r.pfShares(b.object)),
			a.object.CreationTimestamp.Compare(b.object.CreationTimestamp.Time), cmp.Compare(a.object.UID, b.object.UID))
	})

	holders := map[string]*tables.DRAAllocation{}
	var rows []*tables.DRAAllocation
	var outdated []tables.ClaimRef // claims whose status has to be rewritten
	var inUse []tables.ClaimRef    // claims that kubelet may consider prepared
	for _, c := range claims {
		first := len(rows)
		proved, upToDate, err := r.rowsOf(ctx, c, journaled)
		if err != nil {
			return fmt.Errorf("restore claim %s: %w", claiminfo.Ref(c.object), err)
		}
		if c.left {
			inUse = append(inUse, claiminfo.Ref(c.object))
		}
		for _, row := range proved {
			key := tables.AllocationKey(row.Pool, row.DeviceName)
			if other := holders[key]; other != nil {
				r.Logger.Warn("Device is recorded for two claims and restored for only one", "device", row.DeviceName, "pool", row.Pool,
					"claim", other.Claim(), "pod", other.Pod(), "otherClaim", row.Claim(), "otherPod", row.Pod())
				continue
			}
			noteRemark(r.published(c.object, row).Conditions, row, journaled[row.DeviceName])
			noted, err := r.claimEntry(ctx, row, journaled)
			if err != nil {
				return err
			}
			upToDate = upToDate && noted
			holders[key] = row
			r.notePublished(c.object, row)
			rows = append(rows, row)
		}
		// Notify the observer before the devices are visible, so that the status writer does not write back what was
		// just read.
		if len(rows) > first && !r.journalOnly {
			r.Observer.Observe(c.object, rows[first:])
		}
		if !upToDate {
			outdated = append(outdated, claiminfo.Ref(c.object))
		} else if len(proved) == 0 {
			r.reportUnprepared(c.object, "")
		}
	}
	for _, device := range slices.Sorted(maps.Keys(journaled)) {
		rows = append(rows, journaled[device])
	}
	for _, row := range rows {
		inUse = append(inUse, row.ClaimRef())
	}
	r.Executor.RemoveOtherMetadata(inUse)
	crashpoint.Here(crashpoint.RestoreBefore)
	if err := r.insert(ctx, rows); err != nil {
		return fmt.Errorf("restore devices: %w", err)
	}
	crashpoint.Here(crashpoint.RestoreRows)
	for _, claim := range outdated { // the claim's devices are in the table only now
		r.Observer.Withdraw(claim)
	}
	r.Logger.Info("Prepared devices restored", "devices", len(rows), "claims", len(claims), "pods", len(pods))
	return nil
}

// pfShares is 1 if the claim has a share of a PF, and otherwise 0. Such claims are restored last, because only their
// records name their VFs, whereas the scheduler vouches for the VFs of other claims.
func (r *Restorer) pfShares(claim *resourceapi.ResourceClaim) int {
	if slices.ContainsFunc(claiminfo.Results(claim, r.DriverName), pools.IsPFShare) {
		return 1
	}
	return 0
}

// RestoreFromJournal inserts a row for every device of the journal while the API server does not answer, so that pods
// keep their devices and devices can be released. A device whose entry is not committed is marked as Releasing. The
// release of such a device must wait until [Restorer.Restore] has compared the device with the claims, because an agent
// without a journal may have prepared the device in the meantime.
func (r *Restorer) RestoreFromJournal() error {
	if r.journalOnly {
		return nil
	}
	journaled, err := r.journaled(func(*journal.Entry) bool { return true })
	if err != nil {
		return err
	}
	var rows []*tables.DRAAllocation
	for _, row := range journaled {
		row.FormerDrops.IsUnknown = true
		rows = append(rows, row)
	}
	if err := r.insert(context.Background(), rows); err != nil {
		return fmt.Errorf("restore devices from the journal: %w", err)
	}
	r.journalOnly = true
	r.Logger.Warn("The API server does not answer: devices are restored from the node's journal alone", "devices", len(rows))
	return nil
}

// insert inserts the devices, or corrects those that [Restorer.RestoreFromJournal] inserted. It skips a device that was
// released meanwhile and so has no journal entry.
func (r *Restorer) insert(ctx context.Context, rows []*tables.DRAAllocation) error {
	if !r.journalOnly {
		r.Restored(rows)
		return r.Executor.Restore(rows)
	}
	for _, row := range rows {
		claim, err := r.Executor.Lock(ctx, row.ClaimUID)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(r.Journal.Entries(), func(e *journal.Entry) bool { return e.Name == row.DeviceName && e.ClaimUID == row.ClaimUID }) {
			err = claim.Restore(row)
		}
		claim.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// HasAllocatedClaims reports whether any of the node's pods uses a claim to which one of the driver's devices on this
// node is allocated, whether or not the claim is prepared. It retries until the API server answers, and fails only if
// the context ends.
func HasAllocatedClaims(ctx context.Context, log *slog.Logger, api ClaimGetter, driver, node string,
	pods []*corev1.Pod) (bool, error) {
	claims, err := readClaims(ctx, log, api, claimsOf(pods))
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(claims, func(c *podClaim) bool {
		return claiminfo.IsAllocatedOn(c.object, driver, node)
	}), nil
}

// isHere reports whether a device of the driver on this node is allocated to the claim.
func (r *Restorer) isHere(claim *resourceapi.ResourceClaim) bool {
	return claiminfo.IsAllocatedOn(claim, r.DriverName, r.NodeName)
}

// readClaims reads the claims, and omits those that no longer exist.
func readClaims(ctx context.Context, log *slog.Logger, api ClaimGetter, claims []*podClaim) ([]*podClaim, error) {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(readers)
	for _, c := range claims {
		group.Go(panics.Guard(func() (err error) {
			c.object, err = c.read(groupCtx, log, api)
			return err
		}))
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(claims, func(c *podClaim) bool { return c.object == nil }), nil
}

// claimsOf returns the claims of all pods that have not terminated: named claims, claims from a template, and claims
// for extended resources.
func claimsOf(pods []*corev1.Pod) []*podClaim {
	type key struct{ namespace, name string }
	byName := map[key]*podClaim{}
	var claims []*podClaim
	live := map[kubetypes.UID]bool{}
	for _, pod := range pods {
		if pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
			continue
		}
		live[pod.UID] = true
		live[kubetypes.UID(pod.Annotations[staticPodUID])] = true
		for name, generated := range resourceclaim.PodClaims(pod) {
			k := key{pod.Namespace, name}
			c := byName[k]
			if c == nil {
				c = &podClaim{namespace: k.namespace, name: k.name, live: live}
				byName[k] = c
				claims = append(claims, c)
			}
			c.pods = append(c.pods, podUse{pod, generated})
		}
	}
	return claims
}

// read gets the claim. It returns nil if the claim does not exist.
func (c *podClaim) read(ctx context.Context, log *slog.Logger, api ClaimGetter,
) (claim *resourceapi.ResourceClaim, err error) {
	log = log.With("claim", c.namespace+"/"+c.name)
	asked := retryWithBackoff(ctx, func() (again bool) {
		claim, err = api.GetClaim(ctx, c.namespace, c.name)
		return err != nil && !apierrors.IsNotFound(err)
	}, func(delay time.Duration) {
		log.Warn("Claim of a pod cannot be read; retrying before the driver starts", "retryIn", delay, "error", err)
	})
	switch {
	case asked != nil:
		return nil, fmt.Errorf("restore claim %s/%s: %w", c.namespace, c.name, errors.Join(asked, err))
	case err != nil:
		log.Info("Claim of a pod is gone, nothing is restored from it")
		return nil, nil
	}
	return claim, nil
}

// retryWithBackoff calls try until it returns false, and calls report before each pause. It fails only when the context
// ends.
func retryWithBackoff(ctx context.Context, try func() (again bool), report func(delay time.Duration)) error {
	for delays := concurrency.NewBackoff(firstRetry, lastRetry); try(); {
		delay := delays.Next()
		if ctx.Err() == nil {
			report(delay)
		}
		// The jitter keeps the agents of all nodes from returning to the API server at the same moment.
		if !concurrency.Sleep(ctx, delay+rand.N(delay/4)) {
			return context.Cause(ctx)
		}
	}
	return nil
}
