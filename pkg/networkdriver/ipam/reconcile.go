// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// prune clears the pending release of each device that has no Address object in use any more.
func (k *Keeper) prune(objects []v2alpha1.CiliumNetworkDriverAddress) {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.pendingRelease, func(d claimDevice, _ bool) bool {
		return !slices.ContainsFunc(objects, func(o v2alpha1.CiliumNetworkDriverAddress) bool {
			return slices.ContainsFunc(k.ownUsers(&o), func(u v2alpha1.AddressUser) bool {
				return u.Claim.UID == string(d.claim) && u.Device == d.device
			})
		})
	})
}

// reconcileSoon wakes [Keeper.Run].
func (k *Keeper) reconcileSoon() { k.wake.Notify() }

// Run keeps the node's Address objects in line with its devices, until the context is done. Call Run only after the
// journal has been restored completely.
func (k *Keeper) Run(ctx context.Context) error {
	retry := concurrency.NewBackoff(minRetry, maxRetry)
	var nextList time.Time // zero if a list is due now
	for ctx.Err() == nil {
		woken := k.wake.Changed()
		doubted := k.doubt.Changed()
		wait := reconcileInterval
		var err error
		if !time.Now().Before(nextList) || !k.ownsAll(ctx) {
			nextList = time.Now().Add(listInterval)
			err = k.reconcile(ctx)
		}
		if err != nil || k.hasPendingRelease() {
			wait = retry.Next()
			nextList = time.Time{}
		} else {
			retry.Reset()
		}
		if err != nil {
			k.log.Warn("Cannot reconcile the node's addresses with its devices, retrying", "after", wait, "error", err)
		}
		if k.awaitChange(ctx, woken, doubted, wait) {
			nextList = time.Time{}
		}
	}
	return nil
}

// awaitChange returns true as soon as there is a reason to reconcile, and false after a doubt or the limit.
func (k *Keeper) awaitChange(ctx context.Context, woken, doubted <-chan struct{}, limit time.Duration) bool {
	for timeout := time.After(limit); ; {
		var followUp <-chan time.Time
		duplicates, _ := k.duplicates.Get()
		if len(k.restored)+len(duplicates.unowned) > 0 {
			followUp = time.After(followUpInterval)
		}
		select {
		case <-followUp:
			if k.forgetRestored() || k.anyEnded(ctx, duplicates.unowned) {
				return true
			}
		case <-woken:
			return concurrency.Sleep(ctx, minRetry)
		case <-doubted:
			return concurrency.IsClosed(woken)
		case <-timeout:
			return concurrency.IsClosed(woken)
		case <-ctx.Done():
			return false
		}
	}
}

// forgetRestored forgets the recreated objects that their devices no longer use, and reports whether there were any.
func (k *Keeper) forgetRestored() bool {
	before := len(k.restored)
	maps.DeleteFunc(k.restored, func(_ string, o *v2alpha1.CiliumNetworkDriverAddress) bool { return !k.uses(o) })
	return len(k.restored) < before
}

// uses reports whether the device for which [Keeper.object] built the object still has the address.
func (k *Keeper) uses(o *v2alpha1.CiliumNetworkDriverAddress) bool {
	return k.inUse(o.Spec.FirstUser(), o.Spec.Network, netip.MustParseAddr(o.Spec.Address))
}

// ownsAll reports whether the API server confirms each address of the node's devices.
func (k *Keeper) ownsAll(ctx context.Context) bool {
	return !slices.ContainsFunc(k.held(), func(row *tables.DRAAllocation) bool {
		return row.Config.Joined != nil && !row.State.Releasing() && k.CheckOwnership(ctx, row) != nil
	})
}

// reconcile releases the node's addresses that no device has. It also restores the Address objects that someone else
// deleted or released while a device has the address.
func (k *Keeper) reconcile(ctx context.Context) error {
	objects, err := k.objects.OfNode(ctx, k.node)
	if err != nil {
		return err
	}
	k.prune(objects)
	var errs []error
	listed := map[string]*v2alpha1.CiliumNetworkDriverAddress{}
	// The releases come first, because an object from a backup can name the former user of an address that is in use.
	for _, object := range objects {
		listed[object.Name] = &object
		if err := k.releaseUnused(ctx, &object); err != nil {
			errs = append(errs, fmt.Errorf("release address %s of network %s: %w", object.Spec.Address, object.Spec.Network, err))
		}
	}
	var unowned []duplicate
	for row, addr := range addressesOf(k.held()) {
		want := k.object(row, addr)
		if present := listed[want.Name]; present != nil && sameHolder(present, want) {
			errs = append(errs, k.labelGuest(ctx, present, want))
			continue
		}
		if owner, err := k.restoreObject(ctx, want); err != nil {
			errs = append(errs, fmt.Errorf("allocate address %s of network %s again: %w", addr, want.Spec.Network, err))
		} else if owner != nil {
			unowned = append(unowned, duplicate{want, owner})
		}
	}
	k.setUnowned(unowned)
	return errors.Join(errs...)
}

// addressesOf yields the addresses that must have an object. A device that is being set up may not have its address
// yet, and one that is being released may no longer have it.
func addressesOf(rows []*tables.DRAAllocation) iter.Seq2[*tables.DRAAllocation, netip.Addr] {
	return func(yield func(*tables.DRAAllocation, netip.Addr) bool) {
		for _, row := range rows {
			if row.Config.Joined == nil || row.State.Releasing() {
				continue
			}
			for _, a := range row.Config.Joined.Addresses {
				if !yield(row, a.Addr()) {
					return
				}
			}
		}
	}
}

// restoreObject recreates the object of an address that a device has. If another device got the address in the
// meantime, it returns that device's object.
func (k *Keeper) restoreObject(ctx context.Context, want *v2alpha1.CiliumNetworkDriverAddress,
) (owner *v2alpha1.CiliumNetworkDriverAddress, _ error) {
	present, err := k.objects.Get(ctx, want.Name)
	switch {
	case apierrors.IsNotFound(err):
		err = k.objects.Create(ctx, want)
	case err != nil || sameHolder(present, want):
		return nil, err
	case present.Spec.State == v2alpha1.AddressReleased && present.Spec.ReservedAs(&want.Spec):
		present.Spec = want.Spec
		err = k.objects.Update(ctx, present)
	case present.Spec.State == v2alpha1.AddressReleased:
		err = k.replaceReservation(ctx, present, want)
	case sameInstance(present, want) && !present.Spec.IsShared():
		present.Spec.SecondUser = want.Spec.FirstUser()
		err = k.objects.Update(ctx, present)
	default:
		return present, nil
	}
	k.restored[want.Name] = want // A write may have taken effect despite its error.
	if err == nil {
		k.log.Warn("Address was released externally while a device uses it; allocated it again", logFields(want)...)
	}
	return nil, err
}

// replaceReservation ends another pod's reservation of an address that a device has, because that pod would get a
// duplicate. A reservation is immutable, and an agent may delete only its node's objects, so it takes the object first.
func (k *Keeper) replaceReservation(ctx context.Context, released, want *v2alpha1.CiliumNetworkDriverAddress) error {
	released.Spec = released.Spec.Holder()
	released.Spec.Node = k.node
	if err := k.objects.Update(ctx, released); err != nil {
		return err
	}
	taken, err := k.objects.Get(ctx, want.Name)
	if err == nil && sameHolder(taken, released) {
		err = k.objects.Delete(ctx, taken)
	}
	if err != nil {
		return err
	}
	return k.objects.Create(ctx, want)
}

func logFields(o *v2alpha1.CiliumNetworkDriverAddress) []any {
	return []any{"network", o.Spec.Network, "address", o.Spec.Address,
		"claim", o.Spec.Namespace + "/" + o.Spec.Claim.Name, "pod", o.Spec.Namespace + "/" + o.Spec.Pod.Name}
}

// ownUsers returns the users of an address that are on this node. An address that was left to a guest has none.
func (k *Keeper) ownUsers(object *v2alpha1.CiliumNetworkDriverAddress) []v2alpha1.AddressUser {
	if kubevirt.IsLeftToGuest(object.Labels) {
		return nil
	}
	return slices.DeleteFunc(object.Spec.Users(), func(u v2alpha1.AddressUser) bool { return u.Node != k.node })
}

func (k *Keeper) releaseUnused(ctx context.Context, object *v2alpha1.CiliumNetworkDriverAddress) error {
	addr, err := netip.ParseAddr(object.Spec.Address)
	if err != nil {
		return err
	}
	for _, user := range k.ownUsers(object) {
		if k.mayBeUsed(user, object.Spec.Network, addr) {
			continue
		}
		// If the address is allocated in the meantime, its object changes, and this request does not match it.
		if err := k.releaseObject(ctx, object, user); err != nil {
			return err
		}
		k.log.Info("Released an address that no device uses", "network", object.Spec.Network,
			"address", object.Spec.Address, "claim", object.Spec.Namespace+"/"+user.Claim.Name)
	}
	return nil
}
