// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Retain keeps the addresses of a device that stays in its pod, because the pod may still use them. They are retained
// until [Keeper.ReleaseRetained], or until the device is set up for another claim.
func (k *Keeper) Retain(claim kubetypes.UID, device string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.retained[claimDevice{claim, device}] = true
}

// ReleaseRetained releases the claim's retained addresses in the background. Call it when the claim's pods have
// terminated.
func (k *Keeper) ReleaseRetained(claim kubetypes.UID) {
	k.mu.Lock()
	before := len(k.retained)
	maps.DeleteFunc(k.retained, func(d claimDevice, _ bool) bool { return d.claim == claim })
	changed := len(k.retained) < before
	k.mu.Unlock()
	if changed {
		k.reconcileSoon()
	}
}

// isRetained reports whether the user's address is retained. That ends when the device is set up for another claim,
// because the device must then have returned to the host network namespace.
func (k *Keeper) isRetained(user v2alpha1.AddressUser) bool {
	d := claimDevice{kubetypes.UID(user.Claim.UID), user.Device}
	k.mu.Lock()
	retained := k.retained[d]
	k.mu.Unlock()
	return retained && !slices.ContainsFunc(k.held(), func(row *tables.DRAAllocation) bool {
		return row.DeviceName == d.device && row.ClaimUID != "" && row.ClaimUID != d.claim && !row.State.Releasing()
	})
}

// inUse reports whether the user's device has the address or is about to allocate it. A journal entry of another
// claim or pod with the same address does not count, because that attempt found the address taken.
func (k *Keeper) inUse(of v2alpha1.AddressUser, network string, addr netip.Addr) bool {
	return slices.ContainsFunc(k.held(), func(row *tables.DRAAllocation) bool {
		return row.Config.Network == network && string(row.ClaimUID) == of.Claim.UID && string(row.PodUID) == of.Pod.UID && row.DeviceName == of.Device &&
			row.Config.Joined != nil && slices.ContainsFunc(row.Config.Joined.Addresses, func(a netip.Prefix) bool { return a.Addr() == addr })
	})
}

// mayBeUsed reports whether a device of this node may send from the address: the device has it, the address is
// retained, or the device's journal entry is unreadable.
func (k *Keeper) mayBeUsed(user v2alpha1.AddressUser, network string, addr netip.Addr) bool {
	return k.isRetained(user) || k.inUse(user, network, addr) || slices.ContainsFunc(k.held(), func(row *tables.DRAAllocation) bool {
		return row.ClaimUID == "" && row.DeviceName == user.Device
	})
}

// Release releases the addresses of a row whose device no longer uses them. If that fails, [Keeper.Run] retries in the
// background. The caller must hold the lock of the row's claim.
func (k *Keeper) Release(ctx context.Context, row *tables.DRAAllocation) {
	if row.Config.Joined == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	for _, a := range row.Config.Joined.Addresses {
		want := k.object(row, a.Addr())
		present, err := k.objects.Get(ctx, want.Name)
		if apierrors.IsNotFound(err) || err == nil && !sameHolder(present, want) {
			continue
		}
		if err == nil {
			err = k.releaseObject(ctx, present, want.Spec.FirstUser())
			crashpoint.Here(crashpoint.AddressReturned)
		}
		if err == nil {
			k.log.Debug("Released address", "network", row.Config.Network, "address", a.Addr(), "claim", row.Claim())
			continue
		}
		k.log.Warn("Cannot release address, retrying in the background", "network", row.Config.Network, "address", a.Addr(), "claim", row.Claim(), "error", err)
		k.setPendingRelease(row, true)
		k.reconcileSoon()
	}
}

func (k *Keeper) setPendingRelease(row *tables.DRAAllocation, pendingRelease bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if d := (claimDevice{row.ClaimUID, row.DeviceName}); pendingRelease {
		k.pendingRelease[d] = true
	} else {
		delete(k.pendingRelease, d)
	}
}

func (k *Keeper) hasPendingRelease() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.pendingRelease) > 0
}

// releaseObject releases an address that its user no longer has. A shared address stays with the other user. An address
// that a migrated guest may use stays with that guest. A reserved address keeps its object, in state Released. Any
// other object is deleted. It returns an error if the object has changed since it was read.
func (k *Keeper) releaseObject(ctx context.Context, present *v2alpha1.CiliumNetworkDriverAddress,
	user v2alpha1.AddressUser) error {
	if present.Spec.IsShared() {
		return k.leave(ctx, present, user)
	}
	isLeft, err := k.leaveToGuest(ctx, present)
	if isLeft || err != nil {
		return err
	}
	if !present.Spec.IsReserved() {
		defer k.full.released(&present.Spec)
		return k.objects.Delete(ctx, present)
	}
	released := present.DeepCopy()
	released.Spec.State = v2alpha1.AddressReleased
	released.Spec.ReleasedAt = metav1.Now()
	err = k.objects.Update(ctx, released)
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
