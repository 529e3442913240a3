// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// On Talos, ethSel0 is only the alias of a NIC, and ethSel0.40 is a VLAN interface.
func TestParentByAlias(t *testing.T) {
	for name, vlan := range map[string]int{"untagged": 0, "the node's VLAN": 40, "a new VLAN": 41} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, macvlan)
			testenv.IP(t, h.k.netns, "link set nic0 alias ethSel0")
			if vlan != 0 {
				h.needs("vlan")
				testenv.IP(t, h.k.netns, "link add name ethSel0.40 up link nic0 type vlan id 40")
			}
			names := h.names()
			s, err := h.manager(Parent{IfName: "ethSel0", Mode: "bridge", Links: 9}).scan()
			require.NoError(t, err)
			require.Empty(t, s.Problems)
			info := device.InfoOf(s.Devices[0])
			cfg := network(vlan, 0)
			require.True(t, info.Match(&v2alpha1.CiliumNetworkDriverDeviceFilter{ParentIfNames: []string{"ethSel0"}}))
			dev, err := info.NewShare(info.Name+"-a", "a").Setup(t.Context(), cfg)
			require.NoError(t, err)
			p := &pod{types.Prepared{Device: dev, Config: cfg}, h}
			p.Attachment, err = h.mover().Attach(t.Context(), h.newNamespace(), dev, 0, cfg, nil)
			require.NoError(t, err)
			require.Empty(t, p.health())
			require.NoError(t, p.drift())
			p.stop()
			require.Equal(t, names, h.names())
		})
	}
}

func TestAliasYields(t *testing.T) {
	h := newHost(t, macvlan)
	testenv.IP(t, h.k.netns, "link add one up type veth peer name two", "link set one alias nic0")
	s, err := h.manager(Parent{IfName: "nic0", Mode: "bridge", Links: 9}).scan()
	require.NoError(t, err)
	require.Equal(t, "nic0", device.InfoOf(s.Devices[0]).KernelIfName, "a name wins over an alias")
	testenv.IP(t, h.k.netns, "link set one alias lan", "link set two alias lan")
	require.Contains(t, h.problems(Parent{IfName: "lan", Mode: "bridge", Links: 9})[0].Message, "is the alias of both")
}
