// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestJumboNetworkLeavesItsNeighborsAlone(t *testing.T) {
	type config = v2alpha1.SRIOVDeviceManagerConfig
	jumbo := []v2alpha1.SRIOVDeviceConfig{{IfName: "nic0", MTU: 9000}}
	converted := network(0, 0)
	converted.CNI = &types.CNIConfig{}
	for name, c := range map[string]struct {
		node *config
		pod  types.DeviceConfig
		want int
	}{
		"a network asks":       {&config{Wished: jumbo}, network(0, 0), 1500},
		"the pod's own MTU":    {&config{Wished: jumbo}, network(0, 4000), 4000},
		"a converted network":  {&config{Wished: jumbo}, converted, 9000},
		"a config asks too":    {&config{Wished: jumbo, Ifaces: jumbo}, network(0, 0), 9000},
		"the node's own value": {nil, network(0, 0), 9000},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, macvlan)
			h.setMTU("nic0", 9000)
			h.k.node = &types.Node{SRIOV: func() *config { return c.node }}
			require.Equal(t, c.want, h.run("a", "bridge", c.pod).link().Attrs().MTU)
		})
	}
}
