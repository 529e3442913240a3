// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"strings"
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

// foreignLink is a subinterface of another program, which hears whatever the parent passes.
type foreignLink struct {
	h     *host
	netns string
}

func (h *host) foreign(mode string) foreignLink {
	l := foreignLink{h, h.newNamespace()}
	testenv.IP(h.t, h.k.netns,
		"link add name net1 link nic0 netns "+l.netns+" type "+h.k.kind+" mode "+strings.ToLower(mode))
	testenv.IP(h.t, l.netns, "link set net1 up")
	return l
}

func (l foreignLink) heard() []string { return l.h.heardOn(l.netns, "net1") }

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
			all := []string{"0", "30", "4094", "ad30"}
			control := h.foreign(mode)
			require.ElementsMatch(t, all, control.heard())

			first, second := h.run("first", mode, network(0, 0)), h.run("second", mode, network(0, 0))
			require.Equal(t, []string{"0"}, first.heard())
			require.Empty(t, first.overhears())

			h.restartAgent()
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

func TestFilterYieldsToPodWithAllowSpoofing(t *testing.T) {
	for kind, mode := range map[types.DeviceManagerType]string{macvlan: "bridge", ipvlan: "L2"} {
		t.Run(kind.String(), func(t *testing.T) {
			h := newHost(t, kind)
			h.needs(kind.String())
			before := h.run("before", mode, network(0, 0))
			require.NotContains(t, before.heard(), "30")

			router := h.run("router", mode, allowingSpoofing())
			second := h.run("second", mode, allowingSpoofing())
			after := h.run("after", mode, network(0, 0))
			require.Contains(t, router.heard(), "30")
			require.Equal(t, []string{hearsByChoice, hearsByChoice, ""},
				[]string{before.overhears(), after.overhears(), router.overhears()})

			h.restartAgent()
			for _, p := range []*pod{before, router, second, after} {
				h.manager().Check(t.Context(), []types.Prepared{{Device: p.Device, Config: p.Config}})
			}
			require.Equal(t, hearsByChoice, before.overhears(), "before the links are found in their pods")
			for _, p := range []*pod{before, router, second, after} {
				require.NoError(t, p.drift())
			}
			require.True(t, h.sweep(before, router, second, after))
			second.stop()
			require.Contains(t, router.heard(), "30")
			require.Equal(t, []string{hearsByChoice, hearsByChoice}, []string{before.overhears(), after.overhears()})

			router.stop()
			_ = router.drift() // A scan can have read the table before the release.
			require.Equal(t, []string{"0"}, after.heard())
			require.Empty(t, before.overhears())
		})
	}
}

// Release 0.12.0 has filtered a parent whatever else ran on it.
func TestStartRemovesFilterFromPodWithAllowSpoofing(t *testing.T) {
	h := newHost(t, macvlan)
	router := h.run("router", "bridge", network(0, 0))
	router.Config = allowingSpoofing()
	h.restartAgent()
	require.NotContains(t, router.heard(), "30")
	require.NoError(t, router.drift())
	require.Contains(t, router.heard(), "30")
}

func TestFilterCountsEachDropOnce(t *testing.T) {
	h := newHost(t, macvlan)
	drops := func() uint64 {
		frames, err := h.manager().VLANDrops(t.Context())
		require.NoError(t, err)
		return frames
	}
	plain := h.run("plain", "bridge", network(0, 0))
	require.Zero(t, drops())
	plain.heard()
	require.EqualValues(t, 3, drops())

	h.restartAgent()
	require.Zero(t, drops(), "the previous run has counted them")
	plain.heard()
	plain.stop()
	require.EqualValues(t, 3, drops(), "the counter ends with the filter")
}

func TestFilterLeavesParentWhoseNameIsTaken(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		h := newHost(t, macvlan)
		control := h.foreign("bridge")
		plain := h.run("plain", "bridge", network(0, 0))
		h.replaceNIC()
		if restarts {
			h.restartAgent()
		}
		require.NotContains(t, control.heard(), "30")
		plain.stop()
		require.Contains(t, control.heard(), "30")
	}
}

func TestFilterFollowsPodToAnotherParent(t *testing.T) {
	h := newHost(t, macvlan)
	control := h.foreign("bridge")
	plain := h.run("plain", "bridge", network(0, 0))
	require.NoError(t, h.mover().Detach(t.Context(), plain.Attachment.NetNS, plain.Device))
	require.NoError(t, h.LinkDel(h.link(plain.Device.KernelIfName())))
	h.replaceNIC()
	_, err := plain.Device.Setup(t.Context(), plain.Config)
	require.NoError(t, err)
	require.Contains(t, control.heard(), "30")
}

func (h *host) sweep(pods ...*pod) (isDone bool) {
	h.t.Helper()
	var prepared []types.Prepared
	for _, p := range pods {
		prepared = append(prepared, types.Prepared{Device: p.Device, Config: p.Config}) // None is found in its pod yet.
	}
	isDone, err := h.manager().Sweep(h.t.Context(), prepared)
	require.NoError(h.t, err)
	return isDone
}

// vanish ends the pod without a release, as if it were deleted under an agent that has no filters.
func (p *pod) vanish() { testenv.IP(p.h.t, p.Attachment.NetNS, "link del net1") }

func TestSweepRemovesFilterThatNoPodNeeds(t *testing.T) {
	h := newHost(t, macvlan)
	control := h.foreign("bridge")
	gone, stays := h.run("gone", "bridge", network(0, 0)), h.run("stays", "bridge", network(0, 0))
	gone.vanish()
	h.replaceNIC()
	h.restartAgent()
	require.True(t, h.sweep(stays))
	require.NotContains(t, stays.heard(), "30")
	stays.stop()
	require.Contains(t, control.heard(), "30", "the filter has no other user")
}

func TestSweepRemovesFilterOfFormerPodWithTheSameName(t *testing.T) {
	h := newHost(t, macvlan)
	former := h.run("a", "bridge", network(0, 0))
	former.vanish()
	h.restartAgent()
	control := h.foreign("bridge")
	require.NotContains(t, control.heard(), "30")
	tagged := &pod{h: h}
	tagged.Device = former.Device
	tagged.Config = network(30, 0)
	require.True(t, h.sweep(tagged))
	require.Contains(t, control.heard(), "30")
}

func TestSweepKeepsFilterOfDeviceThatIsInNoPodYet(t *testing.T) {
	h := newHost(t, macvlan)
	control := h.foreign("bridge")
	waiting, err := h.prepare("waiting", "bridge", network(0, 0))
	require.NoError(t, err)
	require.True(t, h.sweep(), "Prepare has not added the device to the table yet")
	require.NotContains(t, control.heard(), "30")
	h.restartAgent()
	require.True(t, h.sweep(waiting))
	require.NotContains(t, control.heard(), "30")
}

func TestSweepKeepsFilterOfPodThatIsNotRestored(t *testing.T) {
	h := newHost(t, macvlan)
	control := h.foreign("bridge")
	unknown := h.run("unknown", "bridge", network(0, 0))
	h.restartAgent()
	require.False(t, h.sweep())
	require.NotContains(t, unknown.heard(), "30")
	unknown.vanish()
	require.True(t, h.sweep())
	require.Contains(t, control.heard(), "30")
}

func TestOlderPodReportsOtherVLANs(t *testing.T) {
	older := newHost(t, macvlan).run("older", "bridge", allowingSpoofing())
	require.Empty(t, older.overhears())
	older.Config = network(0, 0)
	older.h.restartAgent()
	require.True(t, older.h.sweep(older))
	require.NoError(t, older.drift())
	require.Contains(t, older.overhears(), "it started without a filter")
	require.Contains(t, older.heard(), "30")
}

func TestVLANInterfacesLoseNoFrame(t *testing.T) {
	forBothKinds(t, func(t *testing.T, h *host, mode string) {
		plain := h.run("plain", mode, network(0, 0))
		trunk := h.foreign(mode)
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
		gets(h.k.netns, "own", unix.ETH_P_8021Q, 30)
		gets(foreign, "cni", unix.ETH_P_8021AD, 3000)
		if h.k.kind == macvlan.String() { // ipvlan cannot have VLAN interfaces.
			testenv.IP(t, trunk.netns, "link add name stacked link net1 up type vlan id 600")
			gets(trunk.netns, "stacked", unix.ETH_P_8021Q, 600)
		}
		require.Equal(t, []string{"0"}, plain.heard())
	})
}
