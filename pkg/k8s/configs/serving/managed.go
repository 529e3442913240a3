// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

import (
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Managed returns what the agent reports about a network manager that has devices of a pool.
func Managed(config *nodeConfig, pool string) Verdict {
	for _, p := range config.Status.Problems {
		switch {
		case p.Reason != problem.ReasonManagedByHost || !slices.Contains(p.Pools, pool):
		case p.Impact == v2alpha1.ImpactWaiting:
			return Verdict{State: Waiting, Cause: Unmet, Detail: p.Message}
		default:
			return Verdict{State: Failed, Cause: Unmet, Detail: p.Message}
		}
	}
	return Verdict{}
}
