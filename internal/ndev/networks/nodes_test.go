// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networks

import (
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestNodeNeedsAllRails(t *testing.T) {
	var configs []*v2alpha1.CiliumNetworkDriverNodeConfig
	require.NoError(t, yaml.UnmarshalStrict([]byte(`
- metadata: {name: both}
  spec: {pools: [{name: r0, filter: {}}, {name: r1, filter: {}}]}
  status: &ready {conditions: [{type: Ready, status: "True"}]}
- metadata: {name: one}
  spec: {pools: [{name: r0, filter: {}}]}
  status: *ready`), &configs))
	e := &entry{nodes: map[string]*nodeState{}}
	e.spec.Rails = []v2alpha1.NetworkRail{{Pool: "r0"}, {Pool: "r1"}}
	e.addNodes(configs)
	for _, node := range e.nodes {
		for i := range node.pools {
			node.pools[i].workingNIC = "eth0"
		}
	}
	e.judgeNodes()
	require.Equal(t, &NodeCount{Ready: 1, All: 2}, e.NodeCount)
	require.Contains(t, e.Nodes[1].Trouble.Cause, "lacks the pool r1")
}
