// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"context"
	"iter"
	"time"

	"github.com/cilium/statedb"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// defaultHolderTimeout is well below the 45 seconds that kubelet gives a Prepare.
const defaultHolderTimeout = 10 * time.Second

// prepareTime is how much of kubelet's time is kept for the rest of Prepare.
const prepareTime = 7 * time.Second

// AwaitDevices waits until the claim's allocated devices are in their pools and no other
// claim holds one of them or all of its shares. After a boot, kubelet starts pods while VFs are still being created and
// renamed. A force-deleted pod releases its claim to the scheduler immediately, before kubelet has stopped the pod and
// unprepared the claim. If the agent refused the claim in these cases, kubelet would retry only after a minute or more.
//
// It also notes the claim as waiting, which brings back the names and the devices that its allocation needs.
//
// The wait lasts a few seconds. For a device that has left its former pod, it lasts for as long as kubelet allows,
// because the release can include slow driver rebinds.
func (c *Checker) AwaitDevices(ctx context.Context, claim *resourceapi.ResourceClaim) {
	c.Reservations.Await(claim.UID, WaitingOf(claim, c.DriverName, c.NodeName))
	patient, giveUp := context.WithCancel(ctx)
	defer giveUp()
	maxWait := time.AfterFunc(c.HolderTimeout, panics.Guard(giveUp))
	defer maxWait.Stop()
	for _, result := range claiminfo.Results(claim, c.DriverName) {
		pool, ours := pools.Configured(c.NodeName, result.Pool)
		if !ours || ptr.Deref(result.AdminAccess, false) {
			return // Prepare refuses the claim
		}
		for waited := false; ; waited = true {
			watch := statedb.NewWatchSet()
			var o *obstacle
			if pools.IsPFShare(result) {
				o = c.obstacleOfPF(claim, pool, result, watch)
			} else {
				o = c.obstacleOf(claim.UID, pool, result, watch)
			}
			if o == nil {
				break
			}
			if deadline, ok := ctx.Deadline(); ok && isLeaving(o.holder) {
				maxWait.Reset(time.Until(deadline) - prepareTime)
			}
			log := c.Logger.With("device", result.Device, "claim", claiminfo.Ref(claim))
			if !waited && o.holder != nil {
				log.Info(o.message, "holder", o.holder.Claim(), "holderPod", o.holder.Pod())
			} else if !waited {
				log.Info(o.message)
			}
			if _, err := watch.Wait(patient, 0); err != nil {
				return
			}
		}
	}
}

// obstacle is the reason why a claim waits for one of its devices.
type obstacle struct {
	message string
	// holder is the other claim's row, or nil.
	holder *tables.DRAAllocation
}

// obstacleOf returns why the claim cannot have the allocated device now, or nil. It adds the channels that signal a
// change to the watch set.
func (c *Checker) obstacleOf(claim kubetypes.UID, pool string, result resourceapi.DeviceRequestAllocationResult,
	watch *statedb.WatchSet,
) *obstacle {
	txn := c.DB.ReadTxn()
	rows, released := c.Allocations.ListWatch(txn, tables.AllocationsByDevice(claiminfo.DeviceName(result)))
	prepared, holder := holdersOf(rows, claim)
	device, changed, found := tables.DeviceOffered(txn, c.Devices, result.Device)
	watch.Add(released, changed)
	switch {
	case holder != nil:
		return &obstacle{"Waiting for a device that another claim still holds", holder}
	case prepared:
		return nil
	case !found || c.poolOf(txn, device) != c.governing(pool, device):
		return &obstacle{message: "Waiting for a device that is not in its pool yet"}
	}
	if full, shareFreed := c.sharesTaken(txn, device, claim); full {
		watch.Add(shareFreed)
		return &obstacle{message: "Waiting for a share of a device, because other claims hold all shares"}
	}
	return nil
}

// obstacleOfPF is [Checker.obstacleOf] for a share of a PF.
func (c *Checker) obstacleOfPF(claim *resourceapi.ResourceClaim, pool string,
	result resourceapi.DeviceRequestAllocationResult, watch *statedb.WatchSet,
) *obstacle {
	txn := c.DB.ReadTxn()
	rows, released := c.Allocations.AllWatch(txn)
	_, changed := c.Devices.AllWatch(txn)
	watch.Add(released, changed)
	_, ended := c.Reservations.Get()
	watch.Add(ended)
	_, recovered := c.Faults.AllWatch(txn)
	watch.Add(recovered)
	o := &obstacle{message: "Waiting for a free VF of a PF"}
	for row := range rows {
		if row.ClaimUID == claim.UID && row.Allocated() == claiminfo.DeviceName(result) {
			return nil
		}
		if row.ClaimUID != claim.UID && row.Pool == pool && row.Published() == result.Device && isLeaving(row) {
			o.holder = row
		}
	}
	// Each of the claim's shares of this PF needs a VF of its own.
	shares := 0
	for _, other := range claiminfo.Results(claim, c.DriverName) {
		if other.Pool == result.Pool && other.Device == result.Device {
			shares++
		}
	}
	w := &wanted{pool: c.governingOf(txn, claim, pool, result), published: result.Device}
	if c.awaitsVF(txn, result.Device, claiminfo.RecordedVFOf(claim, result)) ||
		len(c.candidates(txn, claim.UID, w)) < shares {
		return o
	}
	return nil
}

// isLeaving reports whether a device, which may be nil, has left its former pod and is about to be released.
func isLeaving(row *tables.DRAAllocation) bool {
	return row != nil && row.Leaving()
}

// holdersOf reports whether one of the prepared devices belongs to the claim, and returns the first device that belongs
// to another claim.
func holdersOf(rows iter.Seq2[*tables.DRAAllocation, statedb.Revision], claim kubetypes.UID) (own bool, other *tables.DRAAllocation) {
	for row := range rows {
		switch {
		case row.ClaimUID == claim:
			own = true
		case other == nil:
			other = row
		}
	}
	return own, other
}
