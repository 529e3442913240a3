// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func prefixesIn(texts string) []netip.Prefix {
	return clusterranges.ParsePrefixes(strings.Fields(texts))
}

// clusterFixture is a LAN whose agent has a list from the operator.
type clusterFixture struct {
	*lanFixture
	list *clusterranges.List
}

func setupCluster(t *testing.T) *clusterFixture {
	f := &clusterFixture{setupLAN(t), &clusterranges.List{
		Pods: prefixesIn("10.244.0.0/20 fd00:1::/60"), Services: prefixesIn("10.96.0.0/12 fd00:2::/112"),
		Nodes: prefixesIn("172.16.0.0/24"), Complete: true,
	}}
	f.cfg.FoundRanges = func() *clusterranges.List { return f.list }
	f.restart()
	return f
}

// change sends a new list, and lets the periodic scan follow it.
func (f *clusterFixture) change(edit func(*clusterranges.List)) {
	f.tb.Helper()
	require.NoError(f.tb, f.examine().Drift)
	f.list = new(*f.list)
	edit(f.list)
	require.ErrorIs(f.tb, f.examine().Drift, routing.ErrRoutesOutdated)
	f.repair()
}

// requireVia checks the interface for sockets without an address. On eth0, it also checks the pod's address there.
func (f *clusterFixture) requireVia(link, destinations string) {
	f.tb.Helper()
	for to := range strings.FieldsSeq(destinations) {
		require.Equal(f.tb, link, f.pod.InterfaceFor(to, ""), "%s\n%s", to, f.pod.IP("rule", "route show table all"))
		own := map[bool]podtest.Family{false: podtest.LAN4, true: podtest.LAN6}[strings.Contains(to, ":")]
		if link == "eth0" {
			require.Equal(f.tb, link, f.pod.InterfaceFor(to, own.PodEth0), to)
		}
	}
}

func (f *clusterFixture) allRouting() string {
	out, err := testenv.Command(f.tb, f.pod.Path, "sh", "-c", "ip rule; ip -6 rule; ip route show table all").Output()
	require.NoError(f.tb, err)
	return string(out)
}

func TestWiderRouteTakesNoRange(t *testing.T) {
	f := setupCluster(t)
	config := podtest.WithAddresses(false, podtest.Route("10.0.0.0/8", "192.0.2.1", 0),
		podtest.Route("fd00::/16", "2001:db8::1", 0),
		podtest.Route("10.244.7.0/24", "192.0.2.1", 0), podtest.Route("fd00:2::/112", "2001:db8::1", 0))
	f.attach("macvlan", config)
	f.requireVia("eth0", "10.244.2.9 10.96.0.1 fd00:1:0:2::9")
	f.requireVia("net1", "10.50.0.2 fd00:50::2 10.244.7.9 fd00:2::1 10.244.16.9")
	require.Equal(t, "net1", f.pod.InterfaceFor("10.244.2.9", podtest.LAN4.PodLAN), "eth0 would drop that source")
	require.Contains(t, f.pod.IP("route get 10.244.2.9"), "mtu 1450")

	f.change(func(l *clusterranges.List) { l.Pods = prefixesIn("10.244.0.0/19") })
	f.requireVia("eth0", "10.244.16.9")
	f.requireVia("net1", "fd00:1:0:2::9")

	f.pod.IP("link add tunnel up type veth peer name peer", "link set peer up", "route add 10.96.5.0/24 dev tunnel")
	f.repair()
	f.requireVia("tunnel", "10.96.5.1")
	f.requireVia("eth0", "10.96.0.1")

	f.list = nil
	require.NoError(t, f.examine().Drift, "an agent that has no list yet changes nothing")
	f.detach(f.dev, config)
	require.NotRegexp(t, "32765|table 1677", f.allRouting())
}

func TestRangeThatBecomesUnknownStaysOnEth0(t *testing.T) {
	f := setupCluster(t)
	f.attach("macvlan", podtest.WithAddresses(false, podtest.Route("10.0.0.0/8", "192.0.2.1", 0)))
	f.change(func(l *clusterranges.List) {
		*l = clusterranges.List{Services: append(prefixesIn("10.200.0.0/16"), l.Services...), Gap: clusterranges.GapPods}
	})
	f.requireVia("eth0", "10.244.2.9 10.96.0.1 10.200.0.1")
	require.NoError(t, f.examine().Drift)

	f.change(func(l *clusterranges.List) {
		l.Pods = prefixesIn("10.245.0.0/20")
		l.Complete = true
	})
	f.requireVia("eth0", "10.245.2.9")
	f.requireVia("net1", "10.244.2.9")
}

func TestLinkLocalAddressesStayOnEth0(t *testing.T) {
	f := setupCluster(t)
	config := preferred(false)
	config.Joined.Routes = append(config.Joined.Routes, podtest.Route("169.254.169.254/32", "192.0.2.1", 0))
	f.attach("macvlan", config)
	f.requireVia("eth0", "169.254.25.10")
	f.requireVia("net1", "169.254.169.254 203.0.113.9")
}

func TestLeaseTakesNoRange(t *testing.T) {
	f := setupCluster(t)
	network := &types.Network{DHCP: &v2alpha1.NetworkDHCP{UseRoutes: true}}
	config := types.DeviceConfig{PodIfName: "net1", Network: "lan", Joined: network}
	f.attach("macvlan", config)
	leased := config.WithLease(&types.Lease{
		Address: netip.MustParsePrefix("10.244.9.50/24"), Router: netip.MustParseAddr("10.244.9.1"),
		Expires: time.Now().Add(time.Hour), Routes: []types.Route{
			podtest.Route("10.0.0.0/8", "10.244.9.1", 1005), podtest.Route("10.244.2.0/24", "10.244.9.1", 1005),
			{To: netip.MustParsePrefix("10.96.0.0/12"), Via: netip.MustParseAddr("10.96.0.1"), Metric: 1005, OnLink: true},
		},
	})
	require.NoError(t, f.ApplyLease(f.attached, leased))
	f.requireVia("eth0", "10.244.2.9 10.244.3.9 10.96.0.1")
	f.requireVia("net1", "10.244.9.1 10.244.9.77 10.50.0.2")
	require.Equal(t, "net1", f.pod.InterfaceFor("10.244.2.9", "10.244.9.50"))

	require.NoError(t, f.RemoveFormerRoutes(f.attached, leased, config))
	f.requireVia("eth0", "10.50.0.2")
}

func TestAdvertisementTakesNoRange(t *testing.T) {
	f := setupCluster(t)
	f.listCluster("fd00::/8")
	f.attach("macvlan", withSLAAC(types.SLAAC{}))
	f.advertise("fe80::99", testenv.Advertisement{
		Prefixes: prefixesIn("2001:db8:a::/64 fd00:2::/120"), Routes: prefixesIn("fd00:1::/48 fd00:1:0:2::/64 fd12::/64"),
	}, "fd12::/64")
	check := func() {
		f.requireVia("eth0", "fd00:1:0:2::9 fd00:1:0:3::9 fd00:2::1")
		f.requireVia("net1", "fd00:1:0:ff::9 fd12::1 2001:db8:a::1")
	}
	check() // The agent could be down.
	f.repair()
	check()
	f.advertise("fe80::99", testenv.Advertisement{Prefixes: prefixesIn("fd00:1:0:4::/124")}, "fd00:1:0:4::/124")
	f.requireVia("eth0", "fd00:1:0:4::9")
	require.Equal(t, "net1", f.pod.InterfaceFor("fd00:1:0:2::9", slaacAddress))

	f.advertise("fe80::99", testenv.Advertisement{Prefixes: prefixesIn("fd00:1:0:9::/64")}, "local fd00:1:0:9:")
	f.repair()
	f.requireVia("net1", "fd00:1:0:9::1")
}

func TestLoadBalancerAddressesStayOnEth0(t *testing.T) {
	f := setupCluster(t)
	f.attach("macvlan", podtest.WithAddresses(true, podtest.Route("0.0.0.0/0", "192.0.2.1", 0)))
	f.requireVia("net1", "192.0.2.240 2001:db8::240")
	f.change(func(l *clusterranges.List) {
		for text := range strings.FieldsSeq("192.0.2.1 192.0.2.240 2001:db8::240") {
			l.Balancers = append(l.Balancers, netip.MustParseAddr(text))
		}
	})
	f.requireVia("eth0", "192.0.2.240 2001:db8::240")
	f.requireVia("net1", "192.0.2.1 192.0.2.241")
	require.Equal(t, "net1", f.pod.InterfaceFor("192.0.2.240", podtest.LAN4.PodLAN))
	f.change(func(l *clusterranges.List) { l.Balancers = nil })
	f.requireVia("net1", "192.0.2.240 2001:db8::240")
}

func TestOnlyTheNodesLANYieldsToRangesInsideIt(t *testing.T) {
	f := setupCluster(t)
	f.list.Services = prefixesIn("192.0.2.128/25")
	f.attach("macvlan", podtest.WithAddresses(false))
	f.requireVia("net1", "192.0.2.129")
	f.change(func(l *clusterranges.List) { l.Nodes = prefixesIn("192.0.2.0/24") })
	f.requireVia("eth0", "192.0.2.129")
	f.requireVia("net1", "192.0.2.77")
}

func TestPreferredRouteFollowsTheRanges(t *testing.T) {
	f := setupCluster(t)
	f.attach("macvlan", preferred(false))
	f.requireVia("eth0", "10.244.2.9 10.96.0.1 172.16.0.12 fd00:2::1")
	f.requireVia("net1", "203.0.113.9 10.244.16.9 172.17.0.12")
	f.change(func(l *clusterranges.List) {
		l.Pods = prefixesIn("10.244.0.0/19")
		l.Nodes = prefixesIn("172.17.0.0/24")
	})
	f.requireVia("eth0", "10.244.2.9 10.244.16.9 172.17.0.12")
	f.requireVia("net1", "172.16.0.12")

	f.list = &clusterranges.List{Services: f.list.Services}
	require.NoError(t, f.examine().Drift, "a pod range that becomes unknown stays on eth0")
}

func TestPodsThatGetNoProtection(t *testing.T) {
	wide := podtest.WithAddresses(false, podtest.Route("10.0.0.0/8", "192.0.2.1", 0))
	t.Run("converted network", func(t *testing.T) {
		f := setupCluster(t)
		config := wide
		config.CNI = &types.CNIConfig{Plugin: "macvlan"}
		f.attach("macvlan", config)
		f.requireVia("net1", "10.96.0.1")
	})
	t.Run("earlier release", func(t *testing.T) {
		f := setupCluster(t)
		list := f.list
		f.list = nil
		f.attach("macvlan", wide)
		f.pod.IP("rule delete priority 32765 protocol 123")
		f.list = list
		_, err := f.Attach(f.ctx, f.pod.Path, f.dev, wide)
		require.NoError(t, err)
		f.requireVia("net1", "10.96.0.1")
	})
}
