// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package tables

import "github.com/cilium/networkdriver/api/v2alpha1"

// PolicyState is the content of the condition PolicyEnforced. It is zero on a network that enforces no policy.
type PolicyState struct {
	Reason  string
	Message string
}

// Enforcement returns how the device's network enforces policy, or nil if it does not.
func (a *DRAAllocation) Enforcement() *v2alpha1.PolicyEnforcement {
	if a.Config.Joined == nil {
		return nil
	}
	return a.Config.Joined.Policy
}
