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
func (al *Allocator) prune(objects []v2alpha1.CiliumNetworkDriverAddress) {
	al.mu.Lock()
	defer al.mu.Unlock()
	for d := range al.pendingRelease {
		if !al.usesAny(d, objects) {
			delete(al.pendingRelease, d)
		}
	}
}

// usesAny reports whether one of the Address objects lists the device as a user on this node.
func (al *Allocator) usesAny(d claimDevice, objects []v2alpha1.CiliumNetworkDriverAddress) bool {
	for i := range objects {
		for _, user := range al.ownUsers(&objects[i]) {
			if user.Claim.UID == string(d.claim) && user.Device == d.device {
				return true
			}
		}
	}
	return false
}

// reconcileSoon wakes [Allocator.Run].
func (al *Allocator) reconcileSoon() { al.wake.Notify() }

// Run keeps the node's Address objects in line with its devices, until the context is done. Call Run only after the
// journal has been restored completely.
func (al *Allocator) Run(ctx context.Context) error {
	retry := concurrency.NewBackoff(minRetry, maxRetry)
	var nextList time.Time // zero if a list is due now
	for ctx.Err() == nil {
		woken := al.wake.Changed()
		doubted := al.doubt.Changed()
		wait := reconcileInterval
		var err error
		if !time.Now().Before(nextList) || !al.ownsAll(ctx) {
			nextList = time.Now().Add(listInterval)
			err = al.reconcile(ctx)
		}
		if err != nil || al.hasPendingRelease() {
			wait = retry.Next()
			nextList = time.Time{}
		} else {
			retry.Reset()
		}
		if err != nil {
			al.log.Warn("Cannot reconcile the node's addresses with its devices, retrying", "after", wait, "error", err)
		}
		if al.awaitChange(ctx, woken, doubted, wait) {
			nextList = time.Time{}
		}
	}
	return nil
}

// awaitChange returns true as soon as there is a reason to reconcile, and false after a doubt or the limit.
func (al *Allocator) awaitChange(ctx context.Context, woken, doubted <-chan struct{}, limit time.Duration) bool {
	for timeout := time.After(limit); ; {
		var followUp <-chan time.Time
		duplicates, _ := al.duplicates.Get()
		if len(al.restored)+len(duplicates.unowned) > 0 {
			followUp = time.After(followUpInterval)
		}
		select {
		case <-followUp:
			if al.forgetRestored() || al.anyEnded(ctx, duplicates.unowned) {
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
func (al *Allocator) forgetRestored() bool {
	before := len(al.restored)
	maps.DeleteFunc(al.restored, func(_ string, o *v2alpha1.CiliumNetworkDriverAddress) bool { return !al.uses(o) })
	return len(al.restored) < before
}

// uses reports whether the device for which [Allocator.object] built the object still has the address.
func (al *Allocator) uses(o *v2alpha1.CiliumNetworkDriverAddress) bool {
	return al.inUse(o.Spec.FirstUser(), o.Spec.Network, netip.MustParseAddr(o.Spec.Address))
}

// ownsAll reports whether the API server confirms each address of the node's devices.
func (al *Allocator) ownsAll(ctx context.Context) bool {
	return !slices.ContainsFunc(al.held(), func(row *tables.DRAAllocation) bool {
		return row.Config.Joined != nil && !row.State.Releasing() && al.CheckOwnership(ctx, row) != nil
	})
}

// reconcile releases the node's addresses that no device has. It also restores the Address objects that someone else
// deleted or released while a device has the address.
func (al *Allocator) reconcile(ctx context.Context) error {
	objects, err := al.objects.OfNode(ctx, al.node)
	if err != nil {
		return err
	}
	al.prune(objects)
	var errs []error
	listed := map[string]*v2alpha1.CiliumNetworkDriverAddress{}
	// The releases come first, because an object from a backup can name the former user of an address that is in use.
	for _, object := range objects {
		listed[object.Name] = &object
		if err := al.releaseUnused(ctx, &object); err != nil {
			errs = append(errs, fmt.Errorf("release address %s of network %s: %w", object.Spec.Address, object.Spec.Network, err))
		}
	}
	var unowned []duplicate
	for row, addr := range addressesOf(al.held()) {
		want := al.object(row, addr)
		if present := listed[want.Name]; present != nil && sameHolder(present, want) {
			errs = append(errs, al.labelGuest(ctx, present, want))
			continue
		}
		if owner, err := al.restoreObject(ctx, want); err != nil {
			errs = append(errs, fmt.Errorf("allocate address %s of network %s again: %w", addr, want.Spec.Network, err))
		} else if owner != nil {
			unowned = append(unowned, duplicate{want, owner})
		}
	}
	al.setUnowned(unowned)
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
func (al *Allocator) restoreObject(ctx context.Context, want *v2alpha1.CiliumNetworkDriverAddress,
) (owner *v2alpha1.CiliumNetworkDriverAddress, _ error) {
	present, err := al.objects.Get(ctx, want.Name)
	switch {
	case apierrors.IsNotFound(err):
		err = al.objects.Create(ctx, want)
	case err != nil || sameHolder(present, want):
		return nil, err
	case present.Spec.State == v2alpha1.AddressReleased && present.Spec.ReservedAs(&want.Spec):
		present.Spec = want.Spec
		err = al.objects.Update(ctx, present)
	case present.Spec.State == v2alpha1.AddressReleased:
		err = al.replaceReservation(ctx, present, want)
	case sameInstance(present, want) && !present.Spec.IsShared():
		present.Spec.SecondUser = want.Spec.FirstUser()
		err = al.objects.Update(ctx, present)
	default:
		return present, nil
	}
	al.restored[want.Name] = want // A write may have taken effect despite its error.
	if err == nil {
		al.log.Warn("Address was released externally while a device uses it; allocated it again", logFields(want)...)
	}
	return nil, err
}

// replaceReservation ends another pod's reservation of an address that a device has, because that pod would get a
// duplicate. A reservation is immutable, and an agent may delete only its node's objects, so it takes the object first.
func (al *Allocator) replaceReservation(ctx context.Context,
	released, want *v2alpha1.CiliumNetworkDriverAddress) error {
	released.Spec = released.Spec.Holder()
	released.Spec.Node = al.node
	if err := al.objects.Update(ctx, released); err != nil {
		return err
	}
	taken, err := al.objects.Get(ctx, want.Name)
	if err == nil && sameHolder(taken, released) {
		err = al.objects.Delete(ctx, taken)
	}
	if err != nil {
		return err
	}
	return al.objects.Create(ctx, want)
}

func logFields(o *v2alpha1.CiliumNetworkDriverAddress) []any {
	return []any{"network", o.Spec.Network, "address", o.Spec.Address,
		"claim", o.Spec.Namespace + "/" + o.Spec.Claim.Name, "pod", o.Spec.Namespace + "/" + o.Spec.Pod.Name}
}

// ownUsers returns the users of an address that are on this node. An address that was left to a guest has none.
func (al *Allocator) ownUsers(object *v2alpha1.CiliumNetworkDriverAddress) []v2alpha1.AddressUser {
	if kubevirt.IsLeftToGuest(object.Labels) {
		return nil
	}
	return slices.DeleteFunc(object.Spec.Users(), func(u v2alpha1.AddressUser) bool { return u.Node != al.node })
}

func (al *Allocator) releaseUnused(ctx context.Context, object *v2alpha1.CiliumNetworkDriverAddress) error {
	addr, err := netip.ParseAddr(object.Spec.Address)
	if err != nil {
		return err
	}
	for _, user := range al.ownUsers(object) {
		if al.mayBeUsed(user, object.Spec.Network, addr) {
			continue
		}
		// If the address is allocated in the meantime, its object changes, and this request does not match it.
		if err := al.releaseObject(ctx, object, user); err != nil {
			return err
		}
		al.log.Info("Released an address that no device uses", "network", object.Spec.Network,
			"address", object.Spec.Address, "claim", object.Spec.Namespace+"/"+user.Claim.Name)
	}
	return nil
}
