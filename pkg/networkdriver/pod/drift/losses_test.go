// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drift

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/policyroute"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

type lossFixture struct {
	*lanFixture
	device types.Prepared
}

func setupLosses(t *testing.T, config types.DeviceConfig) *lossFixture {
	f := &lossFixture{lanFixture: setupLAN(t)}
	f.attach("macvlan", config)
	f.device = types.Prepared{Device: f.dev, Config: config, Attachment: f.attached}
	f.survey.Attached(f.Mover, f.attached)
	return f
}

func routedConfig(policy bool) types.DeviceConfig {
	return podtest.WithAddresses(policy, podtest.Route("198.51.100.0/24", podtest.LAN4.Neighbor, 0),
		podtest.Route("0.0.0.0/0", podtest.LAN4.Neighbor, 2000),
		podtest.Route("2001:db8:1::/64", podtest.LAN6.Neighbor, 0))
}

// scan does what the executor does periodically.
func (f *lossFixture) scan() types.Loss {
	if f.needsRestore() {
		f.attached.Loss = f.survey.RestoreLoss(f.Mover, f.device)
	}
	require.False(f.tb, f.needsRestore(), "the next scan has nothing to do")
	return f.attached.Loss
}

func (f *lossFixture) needsRestore() bool {
	return f.survey.Examine(f.Mover, []Subject{{Prepared: f.device, Revision: f, IsConfigured: true}})[0].NeedsRestore
}

// bounce sets the link down and up.
func (f *lossFixture) bounce() {
	f.advanceStamp(func() { f.pod.IP("link set net1 down", "link set net1 up") })
}

// advanceStamp repeats a change until the kernel's clock, which counts in 10 ms, shows it.
func (f *lossFixture) advanceStamp(change func()) {
	before := f.survey.losses.of(f.attached).state
	require.Eventually(f.tb, func() bool {
		change()
		var now linkState
		return f.WithPod(f.pod.Path, func(host, pod *nic.Place) (err error) {
			now, err = readLinkState(host, pod.NS, f.attached.IfIndex)
			return err
		}) == nil && now.stamp != before.stamp
	}, time.Minute, time.Millisecond)
}

func (f *lossFixture) routing() []string {
	return slices.DeleteFunc(strings.Split(f.pod.IP("rule", "route show table all"), "\n"), func(line string) bool {
		return strings.HasPrefix(line, "local ") // IPv6 adds these a moment later.
	})
}

func TestLinkDownAndUpLosesNothing(t *testing.T) {
	bySource, numbered := routedConfig(false), routedConfig(false)
	bySource.CNI = &types.CNIConfig{Plugin: "macvlan", SourceRouting: &types.SourceRouting{}}
	hints := bySource
	hints.CNI = &types.CNIConfig{Plugin: "macvlan", SourceRouting: &types.SourceRouting{KeepSubnetRoutes: true}}
	numbered.Numbered = &types.Numbered{Index: 1}
	dropping := routedConfig(true)
	dropping.InterfaceSysctlIPv6 = map[string]string{"keep_addr_on_down": "0"}
	for name, config := range map[string]types.DeviceConfig{
		"main table": routedConfig(false), "own table": routedConfig(true), "sbr": bySource, "sbr with hints": hints,
		"numbered": numbered, "the kernel drops the addresses": dropping,
	} {
		t.Run(name, func(t *testing.T) {
			f := setupLosses(t, config)
			want := f.routing()
			f.bounce()
			require.NotContains(t, f.pod.IP("route show table all dev net1"), "198.51.100.0")
			require.Zero(t, f.scan())
			require.ElementsMatch(t, want, f.routing())

			f.pod.IP("link set net1 down")
			require.Equal(t, claimdevices.ReasonInterfaceDown, f.scan().Reason)
			if f.examine().Drift != nil {
				f.repair()
			}
			f.pod.IP("link set net1 up")
			require.Zero(t, f.scan())
			require.ElementsMatch(t, want, f.routing())
			require.Equal(t, podtest.LAN6.PodLAN,
				podtest.Connect(f.pod, podtest.LAN6.PodLAN, f.neighbor, podtest.LAN6.Neighbor))
		})
	}
}

func TestWhatThePodRemovesIsOnlyReported(t *testing.T) {
	for commands, want := range map[string]string{
		"route del 198.51.100.0/24":            "has lost its route to 198.51.100.0/24 in",
		"address del 2001:db8::10/64 dev net1": "has lost its address 2001:db8::10/64 in",
		"address del 192.0.2.10/24 dev net1":   "has lost its address 192.0.2.10/24",

		"address del 2001:db8::10/64 dev net1; address add 2001:db8::10/64 dev eth0":   "",
		"link add name br up type bridge; link set net1 master br; address flush net1": "",
	} {
		f := setupLosses(t, routedConfig(false))
		f.pod.IP(strings.Split(commands, "; ")...)
		addresses := func() int { return strings.Count(f.pod.IP("address show dev net1 scope global"), "inet") }
		left := addresses()
		for range 2 {
			loss := f.scan()
			require.Contains(t, loss.Message, want)
			require.Equal(t, want == "", loss.Reason == "", "%s: %v", commands, loss)
			require.LessOrEqual(t, addresses(), left, commands)
			f.bounce()
		}
	}
}

// emptyOwnTables deletes the link's IPv4 routes from the tables that the agent has chosen.
func (f *lossFixture) emptyOwnTables() {
	routes, err := f.pod.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{LinkIndex: f.attached.IfIndex},
		netlink.RT_FILTER_OIF|netlink.RT_FILTER_TABLE)
	require.NoError(f.tb, err)
	for _, r := range routes {
		if r.Table > unix.RT_TABLE_LOCAL {
			require.NoError(f.tb, f.pod.RouteDel(&r))
		}
	}
}

func TestRoutesOutsideThePlanAreFollowed(t *testing.T) {
	config := podtest.WithAddresses(false)
	config.Joined.Addresses = nil
	config.Joined.DHCP = &v2alpha1.NetworkDHCP{}
	f := setupLosses(t, config)
	f.device.Config = config.WithLease(&types.Lease{
		Address: netip.MustParsePrefix("192.0.2.10/24"), Router: netip.MustParseAddr(podtest.LAN4.Neighbor),
		Expires: time.Now().Add(time.Hour),
	})
	require.NoError(t, f.ApplyLease(f.attached, f.device.Config))
	want := f.routing()
	f.bounce()
	require.Zero(t, f.scan())
	require.ElementsMatch(t, want, f.routing())
	f.pod.IP("route flush dev net1")
	f.emptyOwnTables()
	require.Contains(t, f.scan().Message, "has lost its route to 0.0.0.0/0, 192.0.2.0/24 in")

	f = setupLosses(t, podtest.WithAddresses(true))
	f.emptyOwnTables()
	require.Contains(t, f.scan().Message, "has lost its route to 192.0.2.0/24 in")
	f.attached.NetNS += "-unreadable"
	require.Equal(t, claimdevices.ReasonRouteLost, f.survey.RestoreLoss(f.Mover, f.device).Reason)
}

func TestLossWhileTheAgentWasStoppedIsReported(t *testing.T) {
	f := setupLosses(t, routedConfig(true))
	f.bounce()
	f.survey = &Survey{}
	require.Equal(t, claimdevices.ReasonRouteLost, f.scan().Reason, "the addresses outlast that")
}

func TestDerivedRouteOfAConvertedNetworkReturns(t *testing.T) {
	f := setupLosses(t, podtest.WithAddresses(false, podtest.Route("192.0.0.0/16", "192.0.2.1", 0)))
	kept := nic.Address{Local: netip.MustParseAddr("192.0.2.10"), PrefixLen: 24, Valid: nic.Forever}
	f.device.Device = podtest.Addressed{FakeDevice: f.dev, Own: nic.Addressing{Addresses: []nic.Address{kept}}}
	f.device.Config = types.DeviceConfig{
		KeepAddresses: true, CNI: &types.CNIConfig{Plugin: types.PluginAMDHostDevice},
		Joined: &types.Network{Derive: &policyroute.Config{NexthopOffset: 1, DstPrefixLen: 16}},
	}
	f.bounce()
	require.Zero(t, f.scan())
	require.Contains(t, f.pod.IP("route show dev net1"), "192.0.0.0/16 via 192.0.2.1")
}

// Both changes advance IPv6's time stamp, as a link does that goes down and up.
func TestDeletedRouteStaysDeletedWhenIPv6Changes(t *testing.T) {
	for name, change := range map[string]func(*lossFixture){
		"disable_ipv6": func(f *lossFixture) {
			f.pod.SetSysctl("ipv6/conf/net1/disable_ipv6", "0")
			f.pod.SetSysctl("ipv6/conf/net1/disable_ipv6", "1")
		},
		"router advertisement": (*lossFixture).advertiseRetransmissionTimer,
	} {
		for _, hasEvents := range []bool{true, false} {
			f := setupLosses(t, routedConfig(false))
			if !hasEvents { // The control shows that the change misleads the time stamp.
				f.survey.events.listen(nil)
			}
			f.pod.IP("route del 198.51.100.0/24")
			f.advanceStamp(func() { change(f) })
			f.scan()
			require.Equal(t, !hasEvents, strings.Contains(f.pod.IP("route show dev net1"), "198.51.100.0"), name)
		}
	}
}

func (f *lossFixture) advertiseRetransmissionTimer() {
	f.pod.SetSysctl("ipv6/conf/net1/accept_ra", "1")
	fd, err := testenv.InNetNS(f.neighbor.Path, func() (int, error) {
		return unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMPV6)
	})
	require.NoError(f.tb, err)
	defer unix.Close(fd)
	require.NoError(f.tb, unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255))
	allNodes := &unix.SockaddrInet6{
		Addr: netip.IPv6LinkLocalAllNodes().As16(), ZoneId: uint32(f.neighbor.Link("lan").Attrs().Index),
	}
	// This fails until the neighbor has its link-local address, and the caller repeats it.
	_ = unix.Sendto(fd, []byte{0: 134, 14: 2000 >> 8, 15: 2000 & 0xff}, 0, allNodes)
}

func TestShortDownIsRestoredWithoutEvents(t *testing.T) {
	for name, disturb := range map[string]func(*lossFixture){
		"no capability": func(f *lossFixture) { f.survey.events.listen(nil) },
		"flood": func(f *lossFixture) {
			f.flood()
			f.survey.events.now()
			require.Nil(t, f.survey.events.socket, "the events are lost")
		},
	} {
		f := setupLosses(t, routedConfig(true))
		want := f.routing()
		require.Zero(t, f.scan())
		disturb(f)
		f.bounce()
		require.NotContains(t, f.pod.IP("route show table all dev net1"), "198.51.100.0")
		require.Zero(t, f.scan(), name)
		require.ElementsMatch(t, want, f.routing(), name)
	}
}
