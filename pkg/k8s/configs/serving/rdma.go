// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

import (
	"slices"

	"github.com/cilium/networkdriver/pkg/problem"
)

// RDMA returns what the agent reports against claims for the RDMA devices of a pool.
func RDMA(config *nodeConfig, pool string) Verdict {
	for _, p := range config.Status.Problems {
		if p.Reason == problem.ReasonRDMAShared && slices.Contains(p.Pools, pool) {
			return Verdict{State: Failed, Cause: Unmet, Detail: p.Message}
		}
	}
	return Verdict{}
}
