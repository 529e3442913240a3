// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkreport

import (
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
)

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
	drivers := []string{v2alpha1.DefaultDriverName}
	e := &entry{object: &v2alpha1.CiliumNetworkDriverNetwork{}, nodes: map[string]*nodeState{}, selectors: []supply.Selector{supply.NewSelector(drivers, class)}}
	e.spec.Rails = []v2alpha1.NetworkRail{{Pool: "r0"}, {Pool: "r1"}}
	e.addNodes(configs)
	for _, node := range e.nodes {
		for i := range node.pools {
			node.pools[i].workingNIC = "eth0"
		}
	}
	e.judgeNodes()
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
		require.NoError(t, yaml.UnmarshalStrict([]byte("spec: {config: [{opaque: {driver: d, parameters: "+parameters+"}}]}"), class))
		e := &entry{object: &v2alpha1.CiliumNetworkDriverNetwork{}, nodes: map[string]*nodeState{}, selectors: []supply.Selector{supply.NewSelector([]string{"d"}, class)}}
		e.addNodes([]*v2alpha1.CiliumNetworkDriverNodeConfig{config})
		e.nodes[""].pools[0].workingNIC = "eth0"
		e.judgeNodes()
		require.Equal(t, want, e.Nodes[0].Trouble.Cause)
	}
}
