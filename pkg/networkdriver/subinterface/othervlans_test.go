// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/forge/forgetest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// heardOn returns which of the switch's tagged broadcasts arrive on a link.
func (h *host) heardOn(netns, link string) []string {
	h.t.Helper()
	return forgetest.Heard(h.t, forgetest.Port{NetNS: h.k.netns, Link: "switch"}, forgetest.Port{NetNS: netns, Link: link},
		map[string]forge.Frame{
			"0": forge.Plain().Tagged(unix.ETH_P_8021Q, 3<<13), "30": forge.Plain().Tagged(unix.ETH_P_8021Q, 30),
			"4094": forge.Plain().Tagged(unix.ETH_P_8021Q, 4094), "ad30": forge.Plain().Tagged(unix.ETH_P_8021AD, 30),
		})
}

func (p *pod) heard() []string   { return p.h.heardOn(p.Attachment.NetNS, "net1") }
func (p *pod) overhears() string { return p.Device.(*link).Overhears(p.Config) }

func allowingSpoofing() types.DeviceConfig {
	cfg := network(0, 0)
	cfg.Joined.AllowSpoofing = true
	return cfg
}

func TestUntaggedHearsNoVLAN(t *testing.T) {
	for kind, mode := range map[types.DeviceManagerType]string{macvlan: "bridge", ipvlan: "L2"} {
		t.Run(kind.String(), func(t *testing.T) {
			h := newHost(t, kind)
			h.needs(kind.String())
			all, control := []string{"0", "30", "4094", "ad30"}, h.run("control", mode, allowingSpoofing())
			require.ElementsMatch(t, all, control.heard())

			first, second := h.run("first", mode, network(0, 0)), h.run("second", mode, network(0, 0))
			require.Equal(t, []string{"0"}, first.heard())
			require.Empty(t, first.overhears())

			h.k.state.overhears.Clear() // The agent restarts.
			first.stop()
			require.NoError(t, second.drift())
			require.Empty(t, second.overhears())
			require.Equal(t, []string{"0"}, second.heard())

			testenv.IP(t, h.k.netns, "link set nic0 down", "link set nic0 name renamed", "link set renamed up")
			second.stop()
			require.ElementsMatch(t, all, control.heard(), "the filter goes with its last pod")
		})
	}
}

func TestOlderPodReportsOtherVLANs(t *testing.T) {
	older := newHost(t, macvlan).run("older", "bridge", allowingSpoofing())
	require.Empty(t, older.overhears())
	older.Config = network(0, 0)
	require.NoError(t, older.drift())
	require.Contains(t, older.overhears(), "it started without a filter")
	require.Contains(t, older.heard(), "30")
}

func TestVLANInterfacesLoseNoFrame(t *testing.T) {
	forBothKinds(t, func(t *testing.T, h *host, mode string) {
		plain, trunk := h.run("plain", mode, network(0, 0)), h.run("trunk", mode, allowingSpoofing())
		foreign := h.newNamespace()
		gets := func(netns, link string, protocol, vlan int) {
			t.Helper()
			listener, err := testenv.InNetNS(netns, func() (forge.Listener, error) { return forge.Listen(link) })
			require.NoError(t, err)
			defer listener.Close()
			require.NoError(t, listener.SetDeadline(time.Now().Add(10*time.Second)))
			_, err = testenv.InNetNS(h.k.netns, func() (any, error) {
				return nil, forge.Packet.Send("switch", forge.Plain().Tagged(protocol, vlan).Marked("tagged"))
			})
			require.NoError(t, err)
			_, err = listener.Until("tagged")
			require.NoError(t, err, link)
		}
		testenv.IP(t, h.k.netns, "link add name own link nic0 up type vlan id 30",
			"link add name inner link own up type vlan id 4094",
			"link add name cni link nic0 netns "+foreign+" type vlan protocol 802.1ad id 3000")
		testenv.IP(t, foreign, "link set cni up")
		testenv.IP(t, trunk.Attachment.NetNS, "link add name stacked link net1 up type vlan id 600")
		gets(h.k.netns, "own", unix.ETH_P_8021Q, 30)
		gets(foreign, "cni", unix.ETH_P_8021AD, 3000)
		gets(trunk.Attachment.NetNS, "stacked", unix.ETH_P_8021Q, 600)
		require.Equal(t, []string{"0"}, plain.heard())
	})
}
