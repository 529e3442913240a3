// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCreateIPvlanWithoutCluster(t *testing.T) {
	_, warnings := warningsOf(t, "create lan --ipvlan default --dhcp")
	require.Contains(t, warnings, "must drop the capability NET_RAW")
	_, warnings = warningsOf(t, "create lan --ipvlan eth1 --dhcp")
	require.Empty(t, warnings)
}

func (s *site) testIPvlan(t *testing.T) {
	for nic, isNodeNIC := range map[string]bool{"eth0": true, "eth1": false} {
		out := s.must(t, "create lan --dhcp --ipvlan "+nic)
		require.Contains(t, out, "port must allow the pods' range")
		require.Equal(t, isNodeNIC, strings.Contains(out, "drop: [NET_RAW]"), out)
		out = s.must(t, "describe lan")
		require.Contains(t, out, "node1, node2: "+nic+" works")
		require.Equal(t, isNodeNIC, strings.Contains(out, "drop: [NET_RAW]"), out)
		s.must(t, "delete lan")
	}
	s.must(t, "create lan --macvlan eth0")
	// Only the agents know the NIC of the default route. Within one second, the first name counts as the older network.
	require.Contains(t, s.refuses(t, "create next --ipvlan default", "undone"), "failed: another network uses eth0")
	s.must(t, "create next --ipvlan default --wait=false")
	eventually(t, func(c *assert.CollectT) {
		require.Regexp(c, `0/2\s+node1, node2: another network uses eth0 for macvlan`, s.must(t, "describe next"))
	})
}
