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
// until [Allocator.ReleaseRetained], or until the device is set up for another claim.
func (al *Allocator) Retain(claim kubetypes.UID, device string) {
	al.mu.Lock()
	defer al.mu.Unlock()
	al.retained[claimDevice{claim, device}] = true
}

// ReleaseRetained releases the claim's retained addresses in the background. Call it when the claim's pods have
// terminated.
func (al *Allocator) ReleaseRetained(claim kubetypes.UID) {
	al.mu.Lock()
	before := len(al.retained)
	maps.DeleteFunc(al.retained, func(d claimDevice, _ bool) bool { return d.claim == claim })
	changed := len(al.retained) < before
	al.mu.Unlock()
	if changed {
		al.reconcileSoon()
	}
}

// isRetained reports whether the user's address is retained. That ends when the device is set up for another claim,
// because the device must then have returned to the host network namespace.
func (al *Allocator) isRetained(user v2alpha1.AddressUser) bool {
	d := claimDevice{kubetypes.UID(user.Claim.UID), user.Device}
	al.mu.Lock()
	retained := al.retained[d]
	al.mu.Unlock()
	return retained && !slices.ContainsFunc(al.held(), func(row *tables.DRAAllocation) bool {
		return row.DeviceName == d.device && row.ClaimUID != "" && row.ClaimUID != d.claim && !row.State.Releasing()
	})
}

// inUse reports whether the user's device has the address or is about to allocate it. A journal entry of another
// claim or pod with the same address does not count, because that attempt found the address taken.
func (al *Allocator) inUse(of v2alpha1.AddressUser, network string, addr netip.Addr) bool {
	for _, row := range al.held() {
		isOfUser := string(row.ClaimUID) == of.Claim.UID && string(row.PodUID) == of.Pod.UID &&
			row.DeviceName == of.Device
		if !isOfUser || row.Config.Network != network || row.Config.Joined == nil {
			continue
		}
		if slices.ContainsFunc(row.Config.Joined.Addresses, func(a netip.Prefix) bool { return a.Addr() == addr }) {
			return true
		}
	}
	return false
}

// mayBeUsed reports whether a device of this node may send from the address: the device has it, the address is
// retained, or the device's journal entry is unreadable.
func (al *Allocator) mayBeUsed(user v2alpha1.AddressUser, network string, addr netip.Addr) bool {
	isUnreadable := func(row *tables.DRAAllocation) bool { return row.ClaimUID == "" && row.DeviceName == user.Device }
	return al.isRetained(user) || al.inUse(user, network, addr) || slices.ContainsFunc(al.held(), isUnreadable)
}

// Release releases the addresses of a row whose device no longer uses them. If that fails, [Allocator.Run] retries in
// the background. The caller must hold the lock of the row's claim.
func (al *Allocator) Release(ctx context.Context, row *tables.DRAAllocation) {
	if row.Config.Joined == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	for _, a := range row.Config.Joined.Addresses {
		want := al.object(row, a.Addr())
		present, err := al.objects.Get(ctx, want.Name)
		if apierrors.IsNotFound(err) || err == nil && !sameHolder(present, want) {
			continue
		}
		if err == nil {
			err = al.releaseObject(ctx, present, want.Spec.FirstUser())
			crashpoint.Here(crashpoint.AddressReturned)
		}
		if err == nil {
			al.log.Debug("Released address", "network", row.Config.Network, "address", a.Addr(), "claim", row.Claim())
			continue
		}
		al.log.Warn("Cannot release address, retrying in the background",
			"network", row.Config.Network, "address", a.Addr(), "claim", row.Claim(), "error", err)
		al.setPendingRelease(row, true)
		al.reconcileSoon()
	}
}

func (al *Allocator) setPendingRelease(row *tables.DRAAllocation, pendingRelease bool) {
	al.mu.Lock()
	defer al.mu.Unlock()
	if d := (claimDevice{row.ClaimUID, row.DeviceName}); pendingRelease {
		al.pendingRelease[d] = true
	} else {
		delete(al.pendingRelease, d)
	}
}

func (al *Allocator) hasPendingRelease() bool {
	al.mu.Lock()
	defer al.mu.Unlock()
	return len(al.pendingRelease) > 0
}

// releaseObject releases an address that its user no longer has. A shared address stays with the other user. An address
// that a migrated guest may use stays with that guest. A reserved address keeps its object, in state Released. Any
// other object is deleted. It returns an error if the object has changed since it was read.
func (al *Allocator) releaseObject(ctx context.Context, present *v2alpha1.CiliumNetworkDriverAddress,
	user v2alpha1.AddressUser) error {
	if present.Spec.IsShared() {
		return al.leave(ctx, present, user)
	}
	isLeft, err := al.leaveToGuest(ctx, present)
	if isLeft || err != nil {
		return err
	}
	if !present.Spec.IsReserved() {
		defer al.full.released(&present.Spec)
		return al.objects.Delete(ctx, present)
	}
	released := present.DeepCopy()
	released.Spec.State = v2alpha1.AddressReleased
	released.Spec.ReleasedAt = metav1.Now()
	err = al.objects.Update(ctx, released)
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
