// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ipam

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/util/backoff"
	"github.com/cilium/networkdriver/internal/util/pause"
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

// Run releases the addresses that no device of the node has, until the context is done. These are left by a previous
// run of the agent or by a failed [Keeper.Release]. Call Run only after the journal has been restored completely.
func (k *Keeper) Run(ctx context.Context) error {
	retry := backoff.New(minRetry, maxRetry)
	var nextList time.Time // zero if a list is due now
	for {
		woken := k.wake.Changed()
		wait := reconcileInterval
		var err error
		if !time.Now().Before(nextList) || !k.ownsAll(ctx) {
			nextList = time.Now().Add(listInterval)
			err = k.reconcile(ctx)
		}
		if err != nil || k.hasPendingRelease() {
			wait, nextList = retry.Next(), time.Time{}
		} else {
			retry.Reset()
		}
		if err != nil {
			k.log.Warn("Cannot reconcile the node's addresses with its devices, retrying", "after", wait, "error", err)
		}
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-woken:
			nextList = time.Time{}
			if !pause.For(ctx, minRetry) {
				return nil
			}
		case <-ctx.Done():
			timer.Stop()
			return nil
		}
		timer.Stop()
	}
}

// ownsAll reports whether the API server confirms each address of the node's devices.
func (k *Keeper) ownsAll(ctx context.Context) bool {
	return !slices.ContainsFunc(k.held(), func(row *tables.DRAAllocation) bool {
		return row.Config.Joined != nil && !row.Releasing && k.CheckOwnership(ctx, row) != nil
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
	names := map[string]bool{}
	for i := range objects {
		names[objects[i].Name] = objects[i].Spec.State != v2alpha1.AddressReleased
	}
	for _, row := range k.held() {
		// A device that is being set up may not have its address yet, and one that is being released may no longer have
		// it.
		if row.Config.Joined == nil || row.Releasing {
			continue
		}
		for _, a := range row.Config.Joined.Addresses {
			if object := k.object(row, a.Addr()); !names[object.Name] {
				errs = append(errs, k.restoreObject(ctx, row, object))
			}
		}
	}
	for _, object := range objects {
		if err := k.releaseUnused(ctx, &object); err != nil {
			errs = append(errs, fmt.Errorf("release address %s of network %s: %w", object.Spec.Address, object.Spec.Network, err))
		}
	}
	return errors.Join(errs...)
}

// restoreObject recreates the object of an address that a device has. If another device got the address in the
// meantime, both may be using it.
//
// The device may have been released during this call, and then the recreated object would leak. The object is therefore
// queued as a pending release, and Run checks whether a device still has the address.
func (k *Keeper) restoreObject(ctx context.Context, row *tables.DRAAllocation, object *v2alpha1.CiliumNetworkDriverAddress) error {
	log := k.log.With("network", object.Spec.Network, "address", object.Spec.Address, "claim", object.Spec.Namespace+"/"+object.Spec.Claim.Name,
		"pod", object.Spec.Namespace+"/"+object.Spec.Pod.Name)
	err := k.objects.Create(ctx, object)
	if !apierrors.IsAlreadyExists(err) {
		k.setPendingRelease(row, true)
	}
	if err == nil {
		log.Warn("Address was released externally while a device uses it; allocated it again")
		return nil
	}
	if !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("allocate address %s of network %s again: %w", object.Spec.Address, object.Spec.Network, err)
	}
	present, err := k.objects.Get(ctx, object.Name)
	if err != nil || sameHolder(present, object) {
		return nil
	}
	next := present.DeepCopy()
	switch released := present.Spec.State == v2alpha1.AddressReleased; {
	case released && (present.Spec.Holder() == object.Spec ||
		object.Spec.VirtualMachine.Reserved && present.Spec.ReservedAs(&object.Spec)):
		next.Spec = object.Spec
	case sameInstance(present, object) && !present.Spec.IsShared():
		next.Spec.SecondUser = object.Spec.FirstUser()
	default:
		log.Error("Address was released externally and now two devices use it; delete one of the pods",
			"otherNode", present.Spec.Node, "otherPod", present.Spec.Namespace+"/"+present.Spec.Pod.Name)
		return nil
	}
	k.setPendingRelease(row, true)
	if err := k.objects.Update(ctx, next); err != nil {
		return fmt.Errorf("allocate address %s of network %s again: %w", object.Spec.Address, object.Spec.Network, err)
	}
	log.Warn("Address was released externally while a device uses it; allocated it again")
	return nil
}

// ownUsers returns the users of an address that are on this node.
func (k *Keeper) ownUsers(object *v2alpha1.CiliumNetworkDriverAddress) []v2alpha1.AddressUser {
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
