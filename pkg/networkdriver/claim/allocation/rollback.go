// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// RollBack releases a claim that Prepare has just set up, because its pod must wait for another claim. Kubelet does not
// count the claim as prepared, and will send it again. RollBack reports whether it has released the claim, or has begun
// to.
//
// A claim without an address stays, because a release would only cost its card more resets. So does a claim with a
// second pod, for which kubelet may count it as prepared.
func (m *Manager) RollBack(ctx context.Context, claim *resourceapi.ResourceClaim) bool {
	if len(claim.Status.ReservedFor) != 1 {
		return false
	}
	// The wait for the other claim has used up most of kubelet's time.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), executor.MoveTimeout)
	defer cancel()
	held, err := m.Executor.Lock(ctx, claim.UID)
	if err != nil {
		return false
	}
	defer held.Unlock()
	if !slices.ContainsFunc(held.Rows(), hasNetworkAddress) {
		return false
	}
	use, err := held.Use(ctx, m.Sandboxes.Sandboxes(claim.Namespace))
	if err != nil || use != executor.Unused || held.MayLeave(ctx, m.SandboxesOf) != nil {
		return false
	}
	if err := held.Release(ctx); err != nil {
		m.Logger.Warn("Cannot release the claim of a pod that waits for another claim; retrying",
			"claim", claiminfo.Ref(claim), "error", err)
	}
	return true
}

func hasNetworkAddress(row *tables.DRAAllocation) bool {
	network := row.Config.Joined
	return network != nil && (len(network.Addresses) > 0 || network.Lease != nil)
}
