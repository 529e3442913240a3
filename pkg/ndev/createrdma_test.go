// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// testGPUNodes creates networks on NICs in the kernel's default RDMA mode, and with default routes of their own.
func (s *site) testGPUNodes(t *testing.T) {
	const refusal = "the agent says RDMAShared"
	require.NotContains(t, s.must(t, "create plain --nic eth1"), refusal, "the control")
	s.must(t, "delete plain")

	require.Contains(t, s.must(t, "create roce --nic eth1 --rdma"),
		"unavailable: "+refusal+". Before you create the network with that flag, run kubectl ndev delete roce")
	s.refuses(t, "create roce --nic eth1 --allow-shared-rdma", "exists with other settings")
	s.must(t, "delete roce")

	written := s.must(t, "create roce --nic eth1 --allow-shared-rdma --policy-routed --wait=false -o yaml")
	for _, want := range []string{"allowSharedRDMA: true", "policyRouted: true", "rdma: true"} {
		require.Contains(t, written, want)
	}
	s.must(t, "delete roce")
	require.Empty(t, s.snapshot(t))
}
