// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import "github.com/cilium/networkdriver/api/v2alpha1"

// PolicyState is the content of the condition PolicyEnforced. It is zero while no policy concerns the device.
type PolicyState struct {
	Reason  string
	Message string
}

// Enforcement returns the spec.policy of the device's network, or nil.
func (a *DRAAllocation) Enforcement() *v2alpha1.PolicyEnforcement {
	if a.Config.Joined == nil {
		return nil
	}
	return a.Config.Joined.Policy
}
