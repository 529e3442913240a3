// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ndev

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestCreateIPvlanWithoutCluster(t *testing.T) {
	_, warnings := warningsOf(t, "create lan --ipvlan default --dhcp")
	require.Contains(t, warnings, "must drop the capability NET_RAW")
	_, warnings = warningsOf(t, "create lan --ipvlan eth1 --dhcp")
	require.Empty(t, warnings)
}

// publishParent publishes a parent on both nodes until the test ends, for the networks without a node selector.
func (s *site) publishParent(t *testing.T, manager, nic string, isNodeNIC bool) {
	var spec v2alpha1.CiliumNetworkDriverNetworkSpec
	require.NoError(t, yaml.Unmarshal(fmt.Appendf(nil, "device: {%s: {ifName: %s}}", manager, nic), &spec))
	for _, node := range []string{"node1", "node2"} {
		s.add(t, fmt.Sprintf(`{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {generateName: a}, spec: {
  driver: networkdriver.cilium.io, nodeName: %s, pool: {name: %[1]s/%[2]s-%[3]s, resourceSliceCount: 1}, devices: [{name: a,
  attributes: {deviceManager: {string: %[2]s}, kernelIfName: {string: %[3]s}, mtu: {int: 1500}, nodeNIC: {bool: %[4]t},
  %[5]s: {string: "true"}}}]}}`, node, manager, nic, isNodeNIC, spec.Wish().Attribute))
	}
}

func (s *site) testIPvlan(t *testing.T) {
	for nic, isNodeNIC := range map[string]bool{"eth0": true, "eth1": false} {
		s.publishParent(t, "ipvlan", nic, isNodeNIC)
		out := s.must(t, "create lan --dhcp --ipvlan "+nic)
		require.Contains(t, out, "port must allow the pods' range")
		require.Equal(t, isNodeNIC, strings.Contains(out, "drop: [NET_RAW]"), out)
		out = s.must(t, "describe lan")
		require.Contains(t, out, "node1, node2: "+nic+" works")
		require.Equal(t, isNodeNIC, strings.Contains(out, "drop: [NET_RAW]"), out)
		s.must(t, "delete lan")
	}
	for _, name := range []string{"default", "eth0"} {
		s.must(t, "create lan --dhcp")
		s.refuses(t, "create b --ipvlan "+name, "(kubectl ndev delete lan)")
		s.must(t, "delete lan")
	}
	s.must(t, "create lan --macvlan eth0")
	// Only the agents know the NIC of the default route. Within one second, the first name counts as the older network.
	require.Contains(t, s.refuses(t, "create next --ipvlan default", "undone"), "failed: an older network uses eth0")
	s.must(t, "create next --ipvlan default --wait=false")
	eventually(t, func(c *assert.CollectT) {
		require.Regexp(c, `0/2\s+node1, node2: an older network uses eth0 for macvlan`, s.must(t, "describe next"))
	})
}
