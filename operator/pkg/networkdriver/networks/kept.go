// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networks

import (
	"cmp"
	"context"
	"encoding/json"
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

// maxDeletes is how many addresses are deleted at once, so that one network keeps no other one waiting.
const maxDeletes = 100

// keptReconciler deletes addresses that were kept for as long as their network says: for no time, if it is gone.
type keptReconciler struct {
	log    *slog.Logger
	client client.Client
	ledger *ledger
}

// Reconcile implements [reconcile.Reconciler], for the name of a network.
func (r *keptReconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	if !r.ledger.ready() {
		return reconcile.Result{RequeueAfter: countDelay}, nil
	}
	network := &v2alpha1.CiliumNetworkDriverNetwork{}
	keep, limit, why := time.Duration(0), 0, "the network is gone"
	switch err := r.client.Get(ctx, request.NamespacedName, network); {
	case err == nil:
		keep = network.Spec.KeepFor()
		why = fmt.Sprintf("the network keeps it for %s", keep)
		if reuse := network.Spec.AddressReuse; reuse != nil && reuse.MaxPerNamespace > 0 {
			limit = int(reuse.MaxPerNamespace)
			why += fmt.Sprintf(", and %d for a namespace", limit)
		}
	case !apierrors.IsNotFound(err):
		return reconcile.Result{}, err
	}
	over, next := overdue(r.ledger.ofNetwork(request.Name), time.Now().Add(-keep), limit)
	if len(over) > maxDeletes {
		over, next = over[:maxDeletes], time.Millisecond
	}
	for _, a := range over {
		// Not one that was taken over meanwhile.
		err := r.client.Delete(ctx, a.object(), client.Preconditions{UID: &a.uid, ResourceVersion: &a.version})
		if client.IgnoreNotFound(err) != nil && !apierrors.IsConflict(err) {
			return reconcile.Result{}, fmt.Errorf("delete address %s of network %s, which was kept: %w", a.addr, a.network, err)
		}
		if err == nil {
			r.log.Info("Address is kept no longer", "network", a.network, "address", a.addr, "pod", a.namespace+"/"+a.pod, "reason", why)
		}
	}
	return reconcile.Result{RequeueAfter: next}, nil
}

// overdue returns the addresses that were released until a time or are beyond the limit of their namespace, 0 for none, and how long after
// that time the next one was released, 0 if none was.
func overdue(all iter.Seq[*address], until time.Time, limit int) (over []*address, next time.Duration) {
	var released []*address
	for a := range all {
		if !a.inUse() {
			released = append(released, a)
		}
	}
	slices.SortFunc(released, func(a, b *address) int { return cmp.Or(b.released.Compare(a.released), a.addr.Compare(b.addr)) })
	kept := map[string]int{}
	for _, a := range released {
		if left := a.released.Sub(until); left > 0 && (limit == 0 || kept[a.namespace] < limit) {
			kept[a.namespace]++
			next = left
		} else {
			over = append(over, a)
		}
	}
	return over, next
}

// object names the address's object.
func (a *address) object() *v2alpha1.CiliumNetworkDriverAddress {
	return &v2alpha1.CiliumNetworkDriverAddress{ObjectMeta: metav1.ObjectMeta{Name: a.name}}
}

// giveBack gives an address back that no device has any more: it is deleted, or released if it is reserved. One that was changed
// or deleted meanwhile is no error.
func (a *address) giveBack(ctx context.Context, c client.Client) error {
	var err error
	if !a.reserved {
		err = c.Delete(ctx, a.object(), client.Preconditions{UID: &a.uid})
	} else {
		var patch []byte
		patch, err = json.Marshal(map[string]any{
			"metadata": map[string]any{"uid": a.uid, "resourceVersion": a.version},
			"spec":     map[string]any{"state": v2alpha1.AddressReleased, "releasedAt": metav1.Now()},
		})
		if err == nil {
			err = c.Patch(ctx, a.object(), client.RawPatch("application/merge-patch+json", patch))
		}
	}
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}
