// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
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

	share, err := info.NewShare("macvlan-default-0", "a").Setup(t.Context(), network(0, 0))
	require.NoError(t, err)
	require.Equal(t, h.link("nic0").Attrs().Index, h.link(hostName("macvlan-default-0")).Attrs().ParentIndex)
	// A restarted agent has only the journal.
	stored, err := device.From(share).Encode(device.Journal)
	require.NoError(t, err)
	share, err = devicetest.From(h.manager().Decode(stored, device.Journal))
	require.NoError(t, err)
	require.True(t, IsOn(share, device.ParentsOn("nic0")[0]))
	h.hasPods(&pod{Prepared: types.Prepared{Device: share}})
	testenv.IP(t, h.k.netns, "route del default dev nic0")
	s, err := h.manager(defaultParent).scan()
	require.NoError(t, err)
	require.Equal(t, "nic0", device.InfoOf(s.Devices[0]).KernelIfName)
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

// runOnDefault starts a pod on the first parent of the configuration.
func (h *host) runOnDefault(p Parent, name string, cfg types.DeviceConfig) *pod {
	h.t.Helper()
	s, err := h.manager(p).scan()
	require.NoError(h.t, err)
	dev, err := device.InfoOf(s.Devices[0]).NewShare("macvlan-default-"+name, name).Setup(h.t.Context(), cfg)
	require.NoError(h.t, err)
	attached, err := h.mover().Attach(h.t.Context(), h.newNamespace(), dev, 0, cfg, nil)
	require.NoError(h.t, err)
	return &pod{types.Prepared{Device: dev, Config: cfg, Attachment: attached}, h}
}

func TestDefaultParentOnVLANInterface(t *testing.T) {
	h := newHost(t, macvlan)
	h.needs("vlan")
	h.needs("macvlan")
	testenv.IP(t, h.k.netns, "link set nic0 mtu 9000", "link add link nic0 name nic0.100 mtu 1500 up type vlan id 100",
		"route add default dev nic0.100")
	lowerOf := func(p *pod) string {
		lower, err := h.LinkByIndex(p.link().Attrs().ParentIndex)
		require.NoError(t, err)
		return lower.Attrs().Name
	}
	tagged := h.runOnDefault(defaultParent, "0", network(30, 9000))
	h.hasPods(tagged)
	require.Equal(t, "nic0.30", lowerOf(tagged))
	require.Empty(t, tagged.health())
	require.Equal(t, []string{"nic0.100", "nic0"}, h.scanDefault().Ports, "the pinned parent stays")
	untagged := h.runOnDefault(defaultParent, "1", network(0, 0))
	require.Equal(t, "nic0.100", lowerOf(untagged))
	untagged.stop()
	_, err := h.scanDefault().NewShare("macvlan-default-2", "2").Setup(t.Context(), network(100, 0))
	require.ErrorContains(t, err, "is in VLAN 100 already", "two networks would share one L2 segment unnoticed")

	// A pod of release 0.6.0 has two tags, as one that names the VLAN interface has.
	former := h.runOnDefault(Parent{IfName: "nic0.100", Mode: "bridge", Links: 9}, "3", network(30, 0))
	require.Equal(t, "nic0.100.30", lowerOf(former))
	former.Device.(*link).parentDevice = "macvlan-default"
	require.NoError(t, former.drift())
	require.NoError(t, former.conn().Delete(former.link().Attrs().Index)) // as with a lost sandbox
	_, err = former.Device.Setup(t.Context(), former.Config)
	require.NoError(t, err)
	require.Equal(t, h.link("nic0.100.30").Attrs().Index, h.link(hostName("macvlan-default-3")).Attrs().ParentIndex)

	require.NoError(t, former.Device.Free(t.Context(), former.Config))
	tagged.stop()
	require.Equal(t, []string{"nic0", "nic0.100", "switch"}, h.names())
}

func TestCheckOwnVLAN(t *testing.T) {
	trunk := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}
	parent := &netlink.Vlan{LinkAttrs: netlink.LinkAttrs{Index: 2, ParentIndex: 1, NetNsID: -1}, VlanId: 100}
	require.ErrorContains(t, checkOwnVLAN(parent, trunk, 100), "the same addresses")
	require.ErrorContains(t, checkOwnVLAN(parent, parent, 100), "that tag twice")
	require.NoError(t, checkOwnVLAN(parent, trunk, 30))
	require.NoError(t, checkOwnVLAN(trunk, trunk, 100))
}

func TestTrunkAmong(t *testing.T) {
	nics := map[string]nicInfo{}
	for i, n := range []struct {
		name, kind   string
		lower, netns int
	}{{"bond0", "bond", 0, -1}, {"once", "vlan", 1, -1}, {"twice", "vlan", 2, -1}, {"foreign", "vlan", 1, 0}} {
		nics[n.name] = nicInfo{
			kind: n.kind, attrs: &netlink.LinkAttrs{Index: i + 1, Name: n.name, ParentIndex: n.lower, NetNsID: n.netns},
		}
	}
	for top, want := range map[string]string{"bond0": "bond0", "once": "bond0", "twice": "bond0", "foreign": "foreign"} {
		require.Equal(t, want, trunkAmong(nics, nics[top]).attrs.Name)
	}
}
