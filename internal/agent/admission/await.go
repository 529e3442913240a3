// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package admission

import (
	"context"
	"iter"
	"time"

	"github.com/cilium/statedb"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/internal/agent/dra/claiminfo"
	"github.com/cilium/networkdriver/internal/agent/dra/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// defaultHolderPatience is well below the 45 seconds that kubelet gives a Prepare.
const defaultHolderPatience = 10 * time.Second

// prepareTime is how much of kubelet's time is kept for the rest of Prepare.
const prepareTime = 7 * time.Second

// AwaitDevices waits until the claim's allocated devices are in their pools and no other
// claim holds one of them or all of its shares. After a boot, kubelet starts pods while VFs are still being created and
// renamed. A force-deleted pod releases its claim to the scheduler immediately, before kubelet has stopped the pod and
// unprepared the claim. If the agent refused the claim in these cases, kubelet would retry only after a minute or more.
//
// The wait lasts a few seconds. For a device that has left its former pod, it lasts for as long as kubelet allows,
// because the release can include slow driver rebinds.
func (c *Checker) AwaitDevices(ctx context.Context, claim *resourceapi.ResourceClaim) {
	patience := time.NewTimer(c.HolderPatience)
	defer patience.Stop()
	for _, result := range claiminfo.Results(claim, c.DriverName) {
		pool, ours := pools.Configured(c.NodeName, result.Pool)
		if !ours || ptr.Deref(result.AdminAccess, false) {
			return // Prepare refuses the claim
		}
		for waited := false; ; waited = true {
			txn := c.DB.ReadTxn()
			rows, released := c.Allocations.ListWatch(txn, tables.AllocationsByDevice(claiminfo.DeviceName(result)))
			prepared, holder := holdersOf(rows, claim.UID)
			device, changed, found := tables.DeviceOffered(txn, c.Devices, result.Device)
			var shareFreed <-chan struct{}
			full := false
			if found {
				full, shareFreed = c.sharesTaken(txn, device, claim.UID)
			}
			if holder == nil && (prepared || found && !full && c.poolOf(txn, device) == pool) {
				break
			}
			leaving := holder != nil && holder.Error == "" && (holder.Releasing || holder.Held && holder.Attachment == nil)
			if deadline, ok := ctx.Deadline(); ok && leaving {
				patience.Reset(time.Until(deadline) - prepareTime)
			}
			switch log := c.Logger.With("device", result.Device, "claim", claiminfo.Ref(claim)); {
			case waited:
			case holder != nil:
				log.Info("Waiting for a device that another claim still holds", "holder", holder.Claim(), "holderPod", holder.Pod())
			case full:
				log.Info("Waiting for a share of a device, because other claims hold all shares")
			default:
				log.Info("Waiting for a device that is not in its pool yet")
			}
			select {
			case <-released:
			case <-shareFreed:
			case <-changed:
			case <-patience.C:
				return
			case <-ctx.Done():
				return
			}
		}
	}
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
