// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"github.com/cilium/statedb"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// WaitingOf returns the claim with what is allocated to it on the node.
func WaitingOf(claim *resourceapi.ResourceClaim, driver, node string) (w pools.Waiting) {
	w.Claim.Namespace = claim.Namespace
	w.Claim.Name = claim.Name
	configs, err := ResolveConfigs(claim, driver)
	for i, result := range claiminfo.Results(claim, driver) {
		if pool, ours := pools.Configured(node, result.Pool); ours && err == nil && !ptr.Deref(result.AdminAccess, false) {
			stage := wishes.Allocated
			if claiminfo.RecordOf(claim, result).BootID != "" {
				stage = wishes.Recorded
			}
			w.Allocations = append(w.Allocations, pools.Allocation{
				Pool: pool, Device: result.Device, Share: ptr.Deref(result.ShareID, ""), Network: configs[i].Network,
				Stage: stage,
			})
		}
	}
	return w
}

// governing is [pools.Governing].
func (c *Checker) governing(held string, d *tables.DRADevice) string {
	return c.Pools.Of(d, func(yield func(*tables.DRAAllocation) bool) {
		yield(&tables.DRAAllocation{DeviceName: d.Name, Pool: held})
	})
}

// governingOf returns the pool whose rules apply to a result. The VFs of a PF can be in several pools, so a share of
// it stays in its own while that has one of them, and otherwise follows its recorded VF.
func (c *Checker) governingOf(txn statedb.ReadTxn, claim *resourceapi.ResourceClaim, held string,
	result resourceapi.DeviceRequestAllocationResult,
) string {
	if d, _, found := tables.DeviceOffered(txn, c.Devices, result.Device); found {
		return c.governing(held, d)
	}
	pool := held
	if pools.IsPFShare(result) {
		recorded := claiminfo.RecordedVFOf(claim, result).Name
		for _, vf := range c.vfsOf(txn, result.Device) {
			switch now := c.governing(held, vf); {
			case now == held && c.poolOf(txn, vf) == held:
				return held
			case pool == held || vf.Name == recorded:
				pool = now
			}
		}
	}
	return pool
}
