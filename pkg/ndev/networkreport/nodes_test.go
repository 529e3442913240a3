// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkreport

import (
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// judgeWithDevices judges nodes on which each pool has a working device.
func judgeWithDevices(n *network, class *resourceapi.DeviceClass, configs ...*nodeConfig) *entry {
	s := &survey{
		mode: describeOne, only: "n", networks: map[string]*entry{}, drivers: []string{v2alpha1.DefaultDriverName},
	}
	e := s.add("n")
	hosts := hostsOf(configs)
	e.fill(n)
	e.classes = append(e.classes, class)
	s.selectPools(hosts)
	for _, o := range e.selection.offers {
		for _, p := range o.pools {
			p.nics = []v2alpha1.NICStatus{{Name: "eth0"}}
		}
	}
	e.selection.narrow()
	s.judgeNodes(e, hosts)
	return e
}

func TestNodeNeedsAllRails(t *testing.T) {
	var configs []*v2alpha1.CiliumNetworkDriverNodeConfig
	require.NoError(t, yaml.UnmarshalStrict([]byte(`
- metadata: {name: both}
  spec: {pools: [{name: r0, filter: {}}, {name: r1, filter: {deviceManagers: [netdev]}}]}
  status:
    conditions: [{type: Ready, status: "True"}]
    pools: [{name: r0, devices: 1, allocated: 1}]
    pfs: [{name: eth0, state: Waiting, message: it waits for a drain}]
- metadata: {name: one}
  spec: {pools: [{name: r0, filter: {}}]}
  status:
    conditions: [{type: Ready, status: "True"}]
    pools: [{name: r0, devices: 1, allocated: 1}]
    pfs: [{name: eth9, state: Failed, message: no such PF}]`), &configs))
	// The class excludes the pool r1 of the first node, which does not make that pool a missing one.
	class := &resourceapi.DeviceClass{}
	require.NoError(t, yaml.UnmarshalStrict([]byte(`
spec: {selectors: [{cel: {expression: 'device.attributes["networkdriver.cilium.io"].deviceManager == "sr-iov"'}}]}`), class))
	n := &network{}
	n.Spec.Rails = []v2alpha1.NetworkRail{{Pool: "r0"}, {Pool: "r1"}}
	e := judgeWithDevices(n, class, configs...)
	require.Equal(t, &NodeCount{Ready: 1, All: 2}, e.NodeCount)
	require.True(t, e.Nodes[0].IsFull, "a full node is ready")
	require.Equal(t, "it waits for a drain", e.Nodes[0].Pending)
	require.Contains(t, e.Nodes[1].Trouble.Cause, "lacks the pool r1")
	require.Equal(t, "no such PF", e.Nodes[1].Pending)
}

func TestNodeRefusesRDMA(t *testing.T) {
	config := &v2alpha1.CiliumNetworkDriverNodeConfig{}
	require.NoError(t, yaml.UnmarshalStrict([]byte(`
spec: {pools: [{name: p, filter: {}}]}
status:
  conditions: [{type: Ready, status: "True"}]
  pools: [{name: p, devices: 1}]
  problems: [{reason: RDMAShared, pools: [p], message: it shares RDMA devices}]`), config))
	for parameters, want := range map[string]string{"{rdma: true}": "it shares RDMA devices", "{}": ""} {
		class := &resourceapi.DeviceClass{}
		require.NoError(t, yaml.UnmarshalStrict(
			[]byte("spec: {config: [{opaque: {driver: networkdriver.cilium.io, parameters: "+parameters+"}}]}"), class))
		e := judgeWithDevices(&network{}, class, config)
		require.Equal(t, want, e.Nodes[0].Trouble.Cause)
	}
}
