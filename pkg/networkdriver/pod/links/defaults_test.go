// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// lanFixture is a node with one NIC, another host on its LAN, and a pod.
type lanFixture struct {
	*fixture
	tb       testing.TB
	neighbor *podtest.NS
	// dev is the pod's subinterface, and attached is the result of its attach.
	dev      podtest.FakeDevice
	attached *types.Attachment
}

func setupLAN(tb testing.TB) *lanFixture {
	f := setup(tb)
	return &lanFixture{fixture: f, tb: tb, neighbor: podtest.ConnectLAN(f.host, f.pod)}
}

// attach gives the pod a subinterface of the node's NIC.
func (f *lanFixture) attach(kind string, config types.DeviceConfig) {
	var err error
	f.dev = f.host.AddSubinterface(kind, config.PodIfName)
	f.attached, err = f.Attach(f.ctx, f.pod.Path, f.dev, config)
	require.NoError(f.tb, err)
}

// The router hears only announcements: it keeps its neighbors for ten minutes, and the pod sends it nothing else.
func TestRouterLearnsNewMAC(t *testing.T) {
	const changed = "02:00:00:00:00:77"
	for name, c := range map[string]struct {
		kind   string
		change func(*lanFixture)
	}{
		"the pod changes it":    {"macvlan", func(f *lanFixture) { f.pod.IP("link set net1 address " + changed) }},
		"the parent changes it": {"ipvlan", func(f *lanFixture) { f.host.IP("link set nic address " + changed) }},
	} {
		t.Run(name, func(t *testing.T) {
			f := setupLAN(t)
			f.attach(c.kind, podtest.WithAddresses(false))
			f.requireRouterFollows(func() { c.change(f) }, changed)
		})
	}
	t.Run("the parent fails over", func(t *testing.T) {
		f := setupLAN(t)
		f.host.AddOrSkip(bondOf(types.DeviceConfig{Bond: &types.Bond{}, PodIfName: "bond"}, 1500))
		// Both of the bond's members lead to the router, which has its addresses on a bridge.
		f.neighbor.IP("link delete lan", "link add lan up address 02:00:00:00:00:01 type bridge",
			"address add 192.0.2.1/24 dev lan", "address add 2001:db8::1/64 dev lan")
		f.host.IP("link set bond name nic", "link add first type veth peer name port1 netns "+f.neighbor.Path,
			"link add second address "+changed+" type veth peer name port2 netns "+f.neighbor.Path)
		f.neighbor.IP("link set port1 up master lan", "link set port2 up master lan")
		f.host.IP("link set nic up", "link set first master nic", "link set second master nic")
		f.attach("ipvlan", podtest.WithAddresses(false))
		f.requireRouterFollows(func() { f.neighbor.IP("link set port1 down") }, changed)
	})
}

func (f *lanFixture) requireRouterFollows(change func(), mac string) {
	f.tb.Helper()
	router := f.neighbor.Link("lan").Attrs().Index
	f.neighbor.SetSysctl("ipv4/neigh/lan/locktime", "0") // A real change comes more than a second after the last one.
	for family, pod := range map[string]string{"ipv4": podtest.LAN4.PodLAN, "ipv6": podtest.LAN6.PodLAN} {
		f.neighbor.SetSysctl(family+"/neigh/lan/base_reachable_time_ms", "1200000")
		f.pod.SetSysctl(family+"/neigh/net1/delay_first_probe_time", "600")
		podtest.Connect(f.neighbor, "", f.pod, pod)
		require.Equal(f.tb, f.attached.MAC, f.neighbor.CachedMAC(router, pod))
	}
	change()
	for _, pod := range []string{podtest.LAN4.PodLAN, podtest.LAN6.PodLAN} {
		require.Eventually(f.tb, func() bool { return f.neighbor.CachedMAC(router, pod) == mac },
			10*time.Second, 10*time.Millisecond, "the router still has the old MAC address of %s", pod)
		podtest.Connect(f.neighbor, "", f.pod, pod)
	}
}

func TestDefaultSysctls(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*types.DeviceConfig)
		want   string
	}{
		"a network": {func(*types.DeviceConfig) {}, "111"},
		"the claim's sysctls": {func(c *types.DeviceConfig) {
			c.InterfaceSysctlIPv4 = map[string]string{"arp_notify": "0"}
			c.InterfaceSysctlIPv6 = map[string]string{"keep_addr_on_down": "0"}
		}, "010"},
		"a virtual machine":  {func(c *types.DeviceConfig) { c.Guest = types.GuestWithPodNetwork }, "000"},
		"a migration target": {func(c *types.DeviceConfig) { c.Silent = true }, "000"},
		"the plugin vlan":    {func(c *types.DeviceConfig) { c.CNI = &types.CNIConfig{Plugin: "vlan"} }, "001"},
	} {
		t.Run(name, func(t *testing.T) {
			f := setupLAN(t)
			config := podtest.WithAddresses(false)
			c.change(&config)
			f.attach("macvlan", config)
			require.Equal(t, c.want, defaultsIn(f.pod))
		})
	}
}

func TestInterfaceAnswersOnlyForItsOwnAddresses(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*types.DeviceConfig)
		want   string
	}{
		"a network":     {func(*types.DeviceConfig) {}, "1"},
		"its setting":   {func(c *types.DeviceConfig) { c.Joined.Interface.ARPIgnore = new(0) }, "0"},
		"the claim's":   {func(c *types.DeviceConfig) { c.InterfaceSysctlIPv4 = map[string]string{"arp_ignore": "0"} }, "0"},
		"allowSpoofing": {func(c *types.DeviceConfig) { c.Joined.AllowSpoofing = true }, "0"},
		"NET_ADMIN":     {func(c *types.DeviceConfig) { c.IsAdministered = true }, "0"},
		"converted":     {func(c *types.DeviceConfig) { c.CNI = &types.CNIConfig{Plugin: "vlan"} }, "0"},
	} {
		t.Run(name, func(t *testing.T) {
			f := setupLAN(t)
			config := podtest.WithAddresses(false)
			c.change(&config)
			f.attach("macvlan", config)
			require.Equal(t, c.want, f.pod.Sysctl("ipv4/conf/net1/arp_ignore"))
		})
	}
}

func defaultsIn(ns *podtest.NS) string {
	return ns.Sysctl("ipv4/conf/net1/arp_notify") + ns.Sysctl("ipv6/conf/net1/ndisc_notify") +
		ns.Sysctl("ipv6/conf/net1/keep_addr_on_down")
}

// An attach in two steps, as for an address probe, sets the defaults. One more, as for a returning member of a bond,
// leaves what the pod or an earlier release has set.
func TestRunningPodKeepsItsSysctls(t *testing.T) {
	f := setupLAN(t)
	f.pod.SetSysctl("ipv6/conf/default/disable_ipv6", "1")
	f.attach("macvlan", types.DeviceConfig{PodIfName: "net1", Network: "storage", Joined: &types.Network{}})
	again := func() {
		_, err := f.Attach(f.ctx, f.pod.Path, f.dev, podtest.WithAddresses(false))
		require.NoError(t, err)
	}
	again()
	require.Equal(t, "111", defaultsIn(f.pod))
	podtest.Connect(f.neighbor, "", f.pod, podtest.LAN6.PodLAN)

	f.pod.SetSysctl("ipv4/conf/net1/arp_notify", "0")
	again()
	require.Equal(t, "011", defaultsIn(f.pod))
}
