// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnet

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/policyroute"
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
	return withAddresses(policy, route("198.51.100.0/24", lan4.neighbor, 0), route("0.0.0.0/0", lan4.neighbor, 2000),
		route("2001:db8:1::/64", lan6.neighbor, 0))
}

// scan does what the executor does periodically.
func (f *lossFixture) scan() types.Loss {
	if f.needsRestore() {
		f.attached.Loss = f.survey.Restore(f.Mover, f.device)
	}
	require.False(f.tb, f.needsRestore(), "the next scan has nothing to do")
	return f.attached.Loss
}

func (f *lossFixture) needsRestore() bool {
	return f.survey.Examine(f.Mover, []Subject{{Prepared: f.device, Revision: f, IsConfigured: true}})[0].NeedsRestore
}

// bounce sets the link down and up.
func (f *lossFixture) bounce() {
	f.advanceStamp(func() { f.pod.ip("link set net1 down", "link set net1 up") })
}

// advanceStamp repeats a change until the kernel's clock, which counts in 10 ms, shows it.
func (f *lossFixture) advanceStamp(change func()) {
	before := f.survey.losses.of(f.attached).state
	require.Eventually(f.tb, func() bool {
		change()
		var now linkState
		return f.inPod(f.pod.path, func(host, pod *nic.Place) (err error) {
			now, err = readLinkState(host, pod.NS, f.attached.IfIndex)
			return err
		}) == nil && now.stamp != before.stamp
	}, time.Minute, time.Millisecond)
}

func (f *lossFixture) routing() []string {
	return slices.DeleteFunc(strings.Split(f.pod.ip("rule", "route show table all"), "\n"), func(line string) bool {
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
			require.NotContains(t, f.pod.ip("route show table all dev net1"), "198.51.100.0")
			require.Zero(t, f.scan())
			require.ElementsMatch(t, want, f.routing())

			f.pod.ip("link set net1 down")
			require.Equal(t, claimdevices.ReasonInterfaceDown, f.scan().Reason)
			if f.examine().Drift != nil {
				f.repair()
			}
			f.pod.ip("link set net1 up")
			require.Zero(t, f.scan())
			require.ElementsMatch(t, want, f.routing())
			require.Equal(t, lan6.podLAN, connect(f.pod, lan6.podLAN, f.neighbor, lan6.neighbor))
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
		f.pod.ip(strings.Split(commands, "; ")...)
		addresses := func() int { return strings.Count(f.pod.ip("address show dev net1 scope global"), "inet") }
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

func TestRoutesOutsideThePlanAreFollowed(t *testing.T) {
	config := withAddresses(false)
	config.Joined.Addresses = nil
	config.Joined.DHCP = &v2alpha1.NetworkDHCP{}
	f := setupLosses(t, config)
	f.device.Config = config.WithLease(&types.Lease{
		Address: netip.MustParsePrefix("192.0.2.10/24"), Router: netip.MustParseAddr(lan4.neighbor),
		Expires: time.Now().Add(time.Hour),
	})
	require.NoError(t, f.ApplyLease(f.attached, f.device.Config))
	want := f.routing()
	f.bounce()
	require.Zero(t, f.scan())
	require.ElementsMatch(t, want, f.routing())
	f.pod.ip("route flush dev net1", fmt.Sprint("route flush table ", firstLeaseTable+f.attached.IfIndex))
	require.Contains(t, f.scan().Message, "has lost its route to 0.0.0.0/0, 192.0.2.0/24 in")

	f = setupLosses(t, withAddresses(true))
	f.pod.ip(fmt.Sprint("route flush table ", firstTable+f.attached.IfIndex))
	require.Contains(t, f.scan().Message, "has lost its route to 192.0.2.0/24 in")
	f.attached.NetNS += "-unreadable"
	require.Equal(t, claimdevices.ReasonRouteLost, f.survey.Restore(f.Mover, f.device).Reason)
}

func TestLossWhileTheAgentWasStoppedIsReported(t *testing.T) {
	f := setupLosses(t, routedConfig(true))
	f.bounce()
	f.survey = &Survey{}
	require.Equal(t, claimdevices.ReasonRouteLost, f.scan().Reason, "the addresses outlast that")
}

func TestDerivedRouteOfAConvertedNetworkReturns(t *testing.T) {
	f := setupLosses(t, withAddresses(false, route("192.0.0.0/16", "192.0.2.1", 0)))
	kept := nic.Address{Local: netip.MustParseAddr("192.0.2.10"), PrefixLen: 24, Valid: nic.Forever}
	f.device.Device = addressed{f.dev, nic.Addressing{Addresses: []nic.Address{kept}}}
	f.device.Config = types.DeviceConfig{
		KeepAddresses: true, CNI: &types.CNIConfig{Plugin: types.PluginAMDHostDevice},
		Joined: &types.Network{Derive: &policyroute.Config{NexthopOffset: 1, DstPrefixLen: 16}},
	}
	f.bounce()
	require.Zero(t, f.scan())
	require.Contains(t, f.pod.ip("route show dev net1"), "192.0.0.0/16 via 192.0.2.1")
}

// Both changes advance IPv6's time stamp, as a link does that goes down and up.
func TestDeletedRouteStaysDeletedWhenIPv6Changes(t *testing.T) {
	for name, change := range map[string]func(*lossFixture){
		"disable_ipv6": func(f *lossFixture) {
			f.pod.setSysctl("ipv6/conf/net1/disable_ipv6", "0")
			f.pod.setSysctl("ipv6/conf/net1/disable_ipv6", "1")
		},
		"router advertisement": (*lossFixture).advertiseRetransmissionTimer,
	} {
		for _, hasEvents := range []bool{true, false} {
			f := setupLosses(t, routedConfig(false))
			if !hasEvents { // The control shows that the change misleads the time stamp.
				f.survey.events.listen(nil)
			}
			f.pod.ip("route del 198.51.100.0/24")
			f.advanceStamp(func() { change(f) })
			f.scan()
			require.Equal(t, !hasEvents, strings.Contains(f.pod.ip("route show dev net1"), "198.51.100.0"), name)
		}
	}
}

func (f *lossFixture) advertiseRetransmissionTimer() {
	f.pod.setSysctl("ipv6/conf/net1/accept_ra", "1")
	fd, err := testenv.InNetNS(f.neighbor.path, func() (int, error) {
		return unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMPV6)
	})
	require.NoError(f.tb, err)
	defer unix.Close(fd)
	require.NoError(f.tb, unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255))
	allNodes := &unix.SockaddrInet6{
		Addr: netip.IPv6LinkLocalAllNodes().As16(), ZoneId: uint32(f.neighbor.link("lan").Attrs().Index),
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
		require.NotContains(t, f.pod.ip("route show table all dev net1"), "198.51.100.0")
		require.Zero(t, f.scan(), name)
		require.ElementsMatch(t, want, f.routing(), name)
	}
}
