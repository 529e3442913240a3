// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/testsupport/testenv"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

var defaultParent = Parent{IfName: v2alpha1.DefaultParent, Mode: "bridge", Links: 9}

func (h *host) scanDefault() device.Info {
	s, err := h.manager(defaultParent, Parent{IfName: "nic0", Mode: "bridge", Links: 9}).scan()
	require.NoError(h.t, err)
	require.Empty(h.t, s.Problems)
	require.Len(h.t, s.Devices, 2)
	return device.InfoOf(s.Devices[0])
}

func TestDefaultParentStaysWhilePodsUseIt(t *testing.T) {
	h := newHost(t, macvlan)
	h.needs("macvlan")
	testenv.IP(t, h.k.netns, "route add ::/0 dev switch metric 1")
	require.Equal(t, "switch", h.scanDefault().KernelIfName)
	testenv.IP(t, h.k.netns, "route add default dev switch metric 600", "route add default dev nic0 metric 100",
		"route add default dev switch table 52")
	info := h.scanDefault()
	require.Equal(t, "nic0", info.KernelIfName)
	for name, want := range map[string]bool{"default": true, "nic0": false} {
		require.Equal(t, want, info.Match(&v2alpha1.CiliumNetworkDriverDeviceFilter{ParentIfNames: []string{name}}))
	}

	share, err := info.NewShare(DefaultDevice+"-0", "a").Prepare(t.Context(), network(0, 0))
	require.NoError(t, err)
	require.Equal(t, h.link("nic0").Attrs().Index, h.link(hostName(DefaultDevice+"-0")).Attrs().ParentIndex)
	// A restarted agent has only the journal.
	stored, err := share.Encode(device.Journal)
	require.NoError(t, err)
	share, err = h.manager().Decode(stored, device.Journal)
	require.NoError(t, err)
	require.True(t, IsOn(device.Row(share), DevicesOn("nic0")[0]))
	h.hasPods(&pod{Prepared: types.Prepared{Device: device.Row(share)}})
	testenv.IP(t, h.k.netns, "route del default dev nic0")
	require.Equal(t, "nic0", h.scanDefault().KernelIfName)
	h.hasPods()
	require.Equal(t, "switch", h.scanDefault().KernelIfName)
}

func TestDefaultParentRefusals(t *testing.T) {
	for want, commands := range map[string][]string{
		"the node has no default route":       {"route add default dev nic0 table 52"},
		"nic0 and switch have default routes": {"route add default dev nic0", "route append default dev switch"},
		"vx0 is a tunnel":                     {"link add vx0 up type vxlan id 1 dstport 4789", "route add default dev vx0"},
		"switch uses Wi-Fi":                   {"route add default dev switch"},
	} {
		t.Run(want, func(t *testing.T) {
			h := newHost(t, macvlan)
			require.NoError(t, os.MkdirAll(filepath.Join(h.k.sysfs, "class/net/switch/phy80211"), 0o700))
			testenv.IP(t, h.k.netns, commands...)
			s, err := h.manager(defaultParent).scan()
			require.NoError(t, err)
			require.Empty(t, s.Devices)
			require.Contains(t, s.Problems[0].Message, want)
		})
	}
}
