// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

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

	"github.com/cilium/networkdriver/internal/agent/admission"
	"github.com/cilium/networkdriver/internal/agent/allocation/executor"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/agent/dra/claiminfo"
	"github.com/cilium/networkdriver/internal/agent/journal"
	"github.com/cilium/networkdriver/internal/crashpoint"
	"github.com/cilium/networkdriver/internal/util/backoff"
	"github.com/cilium/networkdriver/internal/util/pause"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// staticPodUID is the annotation of a static pod's object with the UID that the runtime knows it by.
const staticPodUID = "kubernetes.io/config.hash"

// readers is how many claims are read at the same time.
const readers = 8

// firstRetry and lastRetry bound the pauses between requests to an API server that does not answer.
const firstRetry, lastRetry = 200 * time.Millisecond, time.Minute

// Observer is told what a claim's status says at a restart, and which rows came of it.
type Observer interface {
	Observe(claim *resourceapi.ResourceClaim, rows []*tables.DRAAllocation)
	// Withdraw is the method of [executor.StatusWriter]. It makes the claim's status match the rows.
	Withdraw(claim tables.ClaimRef)
}

// RestoredAddresses is what the restorer needs from IPAM.
type RestoredAddresses interface {
	// CheckOwnership returns an error unless the addresses in the row are allocated to the row's device.
	CheckOwnership(ctx context.Context, row *tables.DRAAllocation) error
	// Retain keeps the addresses of a device that cannot be restored and is left in its pod.
	Retain(claim kubetypes.UID, device string)
}

// RestorerParams are what a [Restorer] works with.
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
	// BootID is the kernel's present boot id. What was set up under another one is gone.
	BootID string
	// Networks looks up what a record says of a network, which the claim does not, and Pools and Classes say what claims may ask for.
	Networks admission.Networks
	Pools    admission.Pools
	Classes  admission.Classes
	// Addresses says whether the addresses that a record has are the device's, and keeps those of a device that is left to its pod.
	Addresses RestoredAddresses
	// Restored, if it is not nil, is told of all rows before anybody else can see them.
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

// NewRestorer makes a Restorer.
func NewRestorer(p RestorerParams) *Restorer {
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
	// live are the pods of the node that have not ended, by the UIDs that the API and the runtime know them by.
	live   map[kubetypes.UID]bool
	object *resourceapi.ResourceClaim // nil if it is gone
	// left says that a device of it is left to its pod, since neither its record nor its entry in the journal counts.
	left bool
}

type podUse struct {
	pod       *corev1.Pod
	generated bool // from a template: the pod must own the claim
}

// Restore inserts a row for every device of the journal, and for every one that a record proves to be prepared for one of
// the pods, which are those of this node; pods that have ended are left out.
//
// The journal knows what was done on this node since it was booted, and so decides: a device with an entry is set up
// for the entry's claim, and is released if the claim no longer holds it; a record that names the journal counts
// for nothing without an entry. The one exception is a record that another agent, without the journal, has made since:
// then the entry is dropped. Records without a journal are those of a former version of the agent, and get an entry.
//
// A record counts only where it fits the claim's allocation on this
// node, its reservation and the device it names, for whoever may edit the status may write records. A device whose
// record does not count is left to its pod, with a warning. A record of another boot is no row: Prepare sets the
// device up again.
//
// Of two claims that are both allocated the same device in the same pool, the older one gets the row, with a warning
// for the other; in different pools both get one, and the publication deals with the conflict.
//
// After [Restorer.RestoreFromJournal] it finds out the same, and corrects what has rows since; no claim may be prepared meanwhile.
//
// An API server that does not answer is asked again until the context ends, and nothing is restored then.
func (r *Restorer) Restore(ctx context.Context, pods []*corev1.Pod) error {
	claims, err := r.readAll(ctx, withClaimsOf(r.Journal.Entries(), claimsOf(pods)))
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
		return cmp.Or(a.object.CreationTimestamp.Compare(b.object.CreationTimestamp.Time), cmp.Compare(a.object.UID, b.object.UID))
	})

	holders := map[string]*tables.DRAAllocation{}
	var rows []*tables.DRAAllocation
	var outdated []tables.ClaimRef // claims whose status has to be rewritten
	var inUse []tables.ClaimRef    // claims that kubelet may take for prepared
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
				r.Logger.Warn("Device is recorded for two claims and restored for the older one only", "device", row.DeviceName, "pool", row.Pool,
					"claim", other.Claim(), "pod", other.Pod(), "otherClaim", row.Claim(), "otherPod", row.Pod())
				continue
			}
			noted, err := r.claimEntry(ctx, row, journaled)
			if err != nil {
				return err
			}
			upToDate = upToDate && noted
			holders[key] = row
			rows = append(rows, row)
		}
		// Before the rows can be seen, so that whoever watches them does not write back what was just read.
		if len(rows) > first && !r.journalOnly {
			r.Observer.Observe(c.object, rows[first:])
		}
		if !upToDate {
			outdated = append(outdated, claiminfo.Ref(c.object))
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
	for _, claim := range outdated { // now that its rows are there
		r.Observer.Withdraw(claim)
	}
	r.Logger.Info("Prepared devices restored", "devices", len(rows), "claims", len(claims), "pods", len(pods))
	return nil
}

// RestoreFromJournal inserts a row for every device of the journal while the API server does not answer, so that pods
// keep their devices and devices can be released. A device whose entry is not committed is marked as Releasing. Its
// release must wait until [Restorer.Restore] has compared it with the claims, because an agent without a journal may
// have prepared it since.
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
		row.Held = !row.Releasing // whether it was in the pod is not known
		rows = append(rows, row)
	}
	if err := r.insert(context.Background(), rows); err != nil {
		return fmt.Errorf("restore devices from the journal: %w", err)
	}
	r.journalOnly = true
	r.Logger.Warn("The API server does not answer: devices are restored from the node's journal alone", "devices", len(rows))
	return nil
}

// insert inserts the rows, or corrects those that are there since [Restorer.RestoreFromJournal]. A device that was
// released meanwhile has no entry in the journal any more, and gets no row.
func (r *Restorer) insert(ctx context.Context, rows []*tables.DRAAllocation) error {
	if !r.journalOnly {
		if r.Restored != nil {
			r.Restored(rows)
		}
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

// HasAllocatedClaims reports whether any of the node's pods uses a claim that is allocated one of the driver's devices
// on this node, prepared or not. It retries until the API server answers, and fails only if the context ends.
func (r *Restorer) HasAllocatedClaims(ctx context.Context, pods []*corev1.Pod) (bool, error) {
	claims, err := r.readAll(ctx, claimsOf(pods))
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(claims, func(c *podClaim) bool { return r.isHere(c.object) }), nil
}

// isHere reports whether the claim is allocated a device of the driver on this node.
func (r *Restorer) isHere(claim *resourceapi.ResourceClaim) bool {
	return claiminfo.IsAllocatedOn(claim, r.DriverName, r.NodeName)
}

// readAll reads the claims, without those that are gone.
func (r *Restorer) readAll(ctx context.Context, claims []*podClaim) ([]*podClaim, error) {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(readers)
	for _, c := range claims {
		group.Go(func() (err error) {
			c.object, err = r.read(groupCtx, c)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(claims, func(c *podClaim) bool { return c.object == nil }), nil
}

// claimsOf returns the claims of all pods that have not ended: named in the pod, made from a template, or made for
// extended resources.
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

// read gets the claim, nil if it is gone.
func (r *Restorer) read(ctx context.Context, c *podClaim) (claim *resourceapi.ResourceClaim, err error) {
	log := r.Logger.With("claim", c.namespace+"/"+c.name)
	asked := retryWithBackoff(ctx, func() (again bool) {
		claim, err = r.Claims.GetClaim(ctx, c.namespace, c.name)
		return err != nil && !apierrors.IsNotFound(err)
	}, func(delay time.Duration) {
		log.Warn("Claim of a pod cannot be read; the driver starts when it could be", "retryIn", delay, "error", err)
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
	for delays := backoff.New(firstRetry, lastRetry); try(); {
		delay := delays.Next()
		if ctx.Err() == nil {
			report(delay)
		}
		// The jitter keeps the agents of all nodes from returning to the API server at the same moment.
		if !pause.For(ctx, delay+rand.N(delay/4)) {
			return context.Cause(ctx)
		}
	}
	return nil
}
