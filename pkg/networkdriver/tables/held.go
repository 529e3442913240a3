// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import (
	"fmt"

	"github.com/cilium/networkdriver/pkg/problem"
)

// InUse returns the error for a second pod of the device's claim.
func InUse(row *DRAAllocation) error {
	return problem.Errorf(
		"claim %s is in use by pod %s (uid %s), which has device %s; a network device is in one pod at a time",
		row.Claim(), row.Pod(), row.PodUID, row.DeviceName).
		Fix("give each pod its own claim with a ResourceClaimTemplate, or make the Deployment delete the old pod " +
			"first (strategy Recreate)")
}

// StillHeld returns the error for a claim in a namespace whose device another claim holds. That claim may have been
// deleted long ago, so the error includes the reason why the release fails.
func StillHeld(holder *DRAAllocation, namespace string) error {
	err := problem.DeviceHeld.Wrap(fmt.Errorf("device %s is still held by claim %s (uid %s) of pod %s (uid %s)",
		holder.DeviceName, holder.Claim(), holder.ClaimUID, holder.Pod(), holder.PodUID))
	if holder.State.Releasing() && holder.Error != "" {
		err = fmt.Errorf("%w, and cannot be released: %s", err, problem.Unmark(holder.Error))
	}
	if holder.ClaimNamespace == namespace {
		return err
	}
	return problem.WithConfidential(problem.Errorf("device %s is still held by a pod in another namespace", holder.DeviceName).
		Fix("if this persists, ask an administrator to check the agent's log"), err.Error())
}

// Describe names the row's device in an error.
func (row *DRAAllocation) Describe() string {
	return fmt.Sprintf("device %s (claim %s, request %s)", row.DeviceName, row.Claim(), row.Request)
}
