// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"unique"

	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
)

// guestReconciler releases the addresses that agents have left to migrated guests, once those have stopped.
type guestReconciler struct {
	log    *slog.Logger
	client client.Client
	index  *addressIndex
}

func addGuestAddresses(mgr manager.Manager, log *slog.Logger, index *addressIndex) error {
	networkOfGuest := func(a *address) string {
		if a.instance.Value() == "" {
			return ""
		}
		return a.network
	}
	return builder.ControllerManagedBy(mgr).Named("guest-addresses").
		WatchesRawSource(index.source(networkOfGuest)).
		Complete(&guestReconciler{log: log, client: mgr.GetClient(), index: index})
}

// Reconcile implements [reconcile.Reconciler]. The request names a network. The index cannot be too old for this,
// because a target has its address before the source leaves its own, and one watch delivers both in that order.
func (r *guestReconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	if !r.index.ready() {
		return reconcile.Result{RequeueAfter: countDelay}, nil
	}
	for _, a := range ofStoppedGuests(r.index.ofNetwork(request.Name)) {
		// No pod can use a reservation of the address, because the names of a virtual machine's pods are generated.
		err := r.client.Delete(ctx, a.object(), client.Preconditions{UID: &a.uid, ResourceVersion: &a.version})
		if client.IgnoreNotFound(err) != nil {
			return reconcile.Result{}, fmt.Errorf("release address %s of network %s: %w", a.addr, a.network, err)
		}
		r.log.Info("Released an address of a migrated virtual machine that has stopped", "network", a.network,
			"address", a.addr, "pod", a.namespace+"/"+a.pod)
	}
	return reconcile.Result{}, nil
}

// ofStoppedGuests returns the addresses that were left to a guest of which no pod has an address any more.
func ofStoppedGuests(all iter.Seq[*address]) []*address {
	var left []*address
	isRunning := map[unique.Handle[string]]bool{}
	for a := range all {
		if a.isLeftToGuest {
			left = append(left, a)
		} else if a.inUse() {
			isRunning[a.instance] = true
		}
	}
	return slices.DeleteFunc(left, func(a *address) bool { return isRunning[a.instance] })
}

// mayHaveMigrated reports whether the address belongs to a pod whose virtual machine has another pod on the network.
func (l *addressIndex) mayHaveMigrated(a *address) bool {
	if a.instance.Value() == "" || a.shared != nil {
		return false
	}
	for other := range l.ofNetwork(a.network) {
		if other.instance == a.instance && other.node != a.node && other.inUse() && !other.isLeftToGuest {
			return true
		}
	}
	return false
}

// leaveToGuest does what the agent of a lost node would have done.
func (a *address) leaveToGuest(ctx context.Context, c client.Client) error {
	before, after := a.object(), a.object()
	before.ResourceVersion = a.version
	after.Labels = map[string]string{kubevirt.LeftLabel: "true"}
	err := c.Patch(ctx, after, client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{}))
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("leave address %s of network %s to its migrated guest: %w", a.addr, a.network, err)
	}
	return nil
}
