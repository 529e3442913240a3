// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// maxDeletes limits the deletions per reconciliation, so that one network does not delay the others.
const maxDeletes = 100

// keepWithoutNetwork is how long reservations wait for a missing network, which a restore or Git may bring back.
const keepWithoutNetwork = 24 * time.Hour

// reservationReconciler deletes released addresses whose reservation has expired. It has one worker.
type reservationReconciler struct {
	log    *slog.Logger
	client client.Client
	index  *addressIndex
	// missingSince maps a network to the time when its reservations were first seen without it.
	missingSince map[string]time.Time
}

// Reconcile implements [reconcile.Reconciler]. The request names a network.
func (r *reservationReconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	if !r.index.ready() {
		return reconcile.Result{RequeueAfter: countDelay}, nil
	}
	network := &v2alpha1.CiliumNetworkDriverNetwork{}
	keep := keepWithoutNetwork
	limit := 0
	why := "the network does not exist"
	switch err := r.client.Get(ctx, request.NamespacedName, network); {
	case err == nil:
		delete(r.missingSince, request.Name)
		keep = network.Spec.KeepFor()
		why = fmt.Sprintf("the network reserves addresses for %s", keep)
		if reuse := network.Spec.AddressReuse; reuse != nil && reuse.MaxPerNamespace > 0 {
			limit = int(reuse.MaxPerNamespace)
			why += fmt.Sprintf(", and at most %d per namespace", limit)
		}
	case !apierrors.IsNotFound(err):
		return reconcile.Result{}, err
	default:
		if left := r.awaitNetwork(request.Name); left > 0 {
			return reconcile.Result{RequeueAfter: left}, nil
		}
	}
	over, next := overdue(r.index.ofNetwork(request.Name), time.Now().Add(-keep), limit)
	if len(over) > maxDeletes {
		over = over[:maxDeletes]
		next = time.Millisecond
	}
	for _, a := range over {
		// The preconditions protect an address that was taken over in the meantime.
		err := r.client.Delete(ctx, a.object(), client.Preconditions{UID: &a.uid, ResourceVersion: &a.version})
		if client.IgnoreNotFound(err) != nil && !apierrors.IsConflict(err) {
			return reconcile.Result{}, fmt.Errorf("delete the expired address %s of network %s: %w", a.addr, a.network,
				err)
		}
		if err == nil {
			r.log.Info("Deleted an address whose reservation expired", "network", a.network, "address", a.addr, "pod",
				a.namespace+"/"+a.pod, "reason", why)
		}
	}
	return reconcile.Result{RequeueAfter: next}, nil
}

// awaitNetwork returns how long all reservations of a missing network still stay. The times of their release do not
// decide that, because the network may retain addresses for longer.
func (r *reservationReconciler) awaitNetwork(name string) time.Duration {
	for a := range r.index.ofNetwork(name) {
		if !a.inUse() {
			r.missingSince[name] = cmp.Or(r.missingSince[name], time.Now())
			return keepWithoutNetwork - time.Since(r.missingSince[name])
		}
	}
	delete(r.missingSince, name)
	return 0
}

// overdue returns the addresses that were released at or before the time until, or that exceed their namespace's limit
// (0 means no limit), or whose owner has moved to another address. next is the time until the next reservation expires,
// or 0 if none remains.
func overdue(all iter.Seq[*address], until time.Time, limit int) (over []*address, next time.Duration) {
	type ownerInFamily struct {
		owner string
		is4   bool
	}
	var released []*address
	hasMoved := map[ownerInFamily]bool{}
	for a := range all {
		if !a.inUse() {
			released = append(released, a)
		} else if a.owner != "" {
			hasMoved[ownerInFamily{a.owner, a.addr.Is4()}] = true
		}
	}
	slices.SortFunc(released, func(a, b *address) int { return cmp.Or(b.released.Compare(a.released), a.addr.Compare(b.addr)) })
	kept := map[string]int{}
	for _, a := range released {
		left := a.released.Sub(until)
		if left > 0 && !hasMoved[ownerInFamily{a.owner, a.addr.Is4()}] && (limit == 0 || kept[a.namespace] < limit) {
			kept[a.namespace]++
			next = left
		} else {
			over = append(over, a)
		}
	}
	return over, next
}

// object returns an API object that has only the address's name set.
func (a *address) object() *v2alpha1.CiliumNetworkDriverAddress {
	return &v2alpha1.CiliumNetworkDriverAddress{ObjectMeta: metav1.ObjectMeta{Name: a.name}}
}

// release takes an address from its device on the node. A shared address stays with its other user. Any other address
// is deleted, or marked as Released if it is reserved. release ignores an address that was changed or deleted in the
// meantime.
func (a *address) release(ctx context.Context, c client.Client, node string) error {
	before, after := a.object(), a.object()
	before.ResourceVersion = a.version
	after.UID = a.uid
	patch := client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{})
	var err error
	switch {
	case a.shared != nil:
		gone := a.shared.FirstUser()
		if gone.Node != node {
			gone = a.shared.SecondUser
		}
		before.Spec, after.Spec = *a.shared, a.shared.Without(gone)
		err = c.Patch(ctx, after, patch)
	case a.reserved:
		after.Spec.State = v2alpha1.AddressReleased
		after.Spec.ReleasedAt = metav1.Now()
		err = c.Patch(ctx, after, patch)
	default:
		err = c.Delete(ctx, after, client.Preconditions{UID: &a.uid, ResourceVersion: &a.version})
	}
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}
