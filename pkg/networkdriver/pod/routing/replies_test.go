// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// test/paths sends traffic through these rules. The tests here cover their life cycle.

func (f *lanFixture) requireRepliesThrough(name string) {
	f.tb.Helper()
	for _, a := range []podtest.Family{podtest.LAN4, podtest.LAN6} {
		require.Equal(f.tb, name, f.pod.InterfaceFor(a.Neighbor, a.PodEth0))
	}
}

func TestRunningPodGetsReplyRoutes(t *testing.T) {
	f := setupLAN(t)
	f.listCluster()
	f.attachNIC(preferred(false))
	rules, err := f.pod.RuleList(netlink.FAMILY_ALL)
	require.NoError(t, err)
	for _, r := range routing.OwnRules(rules) {
		if r.Stage() == routing.ReplyStage || r.Stage() == routing.SkipStage {
			require.NoError(t, f.pod.RuleDel(r.Rule))
		}
	}
	f.pod.IP(fmt.Sprint("route flush table ", routing.FirstReplyTable+24),
		"rule add priority 1100 from 10.244.1.5 lookup main protocol 78")
	f.requireRepliesThrough("net1") // as release 0.5.0 leaves a pod
	f.repair()
	f.requireRepliesThrough("eth0")
}

func TestReplyRoutesFollowTheDevices(t *testing.T) {
	f := setupLAN(t)
	second := podtest.WithAddresses(false, podtest.Route("198.18.0.0/15", "198.51.100.1", 0))
	before := f.pod.IP("rule")
	second.PodIfName = "net2"
	second.Joined.Addresses = []netip.Prefix{netip.MustParsePrefix("198.51.100.9/25")}
	f.attachNIC(second)
	leaving := f.dev
	attached := f.attached
	f.attachNIC(podtest.WithAddresses(false))
	require.NoError(t, f.Mover.RouteDrift(leaving, attached))
	require.Equal(t, "eth0", f.pod.InterfaceFor("198.18.0.1", podtest.LAN4.PodEth0))

	f.detach(leaving, second)
	f.requireRepliesThrough("eth0")
	f.detach(f.dev, podtest.WithAddresses(false))
	require.Equal(t, before, f.pod.IP("rule"))
	require.NotContains(t, f.pod.IP("route show table all"), fmt.Sprint("proto ", routing.ReplyProtocol))
}

func TestWorkloadKeepsItsRoutes(t *testing.T) {
	f := setupLAN(t)
	f.attachNIC(podtest.WithAddresses(false, podtest.Route("0.0.0.0/0", podtest.LAN4.Neighbor, 2000)))
	f.pod.IP("route add 198.18.0.0/24 via 192.0.2.1 protocol bgp",
		"route add 198.18.1.0/24 via 192.0.2.1 src 10.244.1.5",
		"link add tunnel up type bridge", "route prepend default dev tunnel")
	require.NoError(t, f.examine().Drift)
	for to, want := range map[string]string{"198.18.0.1": "net1", "198.18.1.1": "net1", "203.0.113.1": "tunnel"} {
		require.Equal(t, want, f.pod.InterfaceFor(to, podtest.LAN4.PodEth0), to)
	}
}

// KubeVirt's bridge binding leaves such an eth0.
func TestEth0WithoutRoutesIsSkipped(t *testing.T) {
	f := setupLAN(t)
	f.pod.IP("route flush dev eth0")
	f.attachNIC(podtest.WithAddresses(false))
	require.NotContains(t, f.pod.IP("rule"), podtest.LAN4.PodEth0)
	require.NoError(t, f.examine().Drift)
}

func TestLeasedAddressAnswersThroughItsRouter(t *testing.T) {
	f := setupLAN(t)
	before := f.pod.IP("rule")
	config := types.DeviceConfig{PodIfName: "net1", Network: "lan", Joined: &types.Network{
		DHCP: &v2alpha1.NetworkDHCP{}, KeepOnEth0: []netipx.IPRange{netipx.MustParseIPRange("192.0.2.240-192.0.2.250")},
	}}
	f.attachNIC(config)
	const lookUp = "route get 203.0.113.1 from 192.0.2.50"
	for _, router := range []string{"192.0.2.1", "192.0.2.1", "192.0.2.254", "198.51.100.1"} {
		config = config.WithLease(&types.Lease{
			Address: netip.MustParsePrefix("192.0.2.50/24"), Router: netip.MustParseAddr(router),
			Expires: time.Now().Add(time.Hour),
		})
		require.NoError(t, f.ApplyLease(f.attached, config))
		require.Contains(t, f.pod.IP(lookUp), "via "+router+" dev net1")
		require.Equal(t, "eth0", f.pod.InterfaceFor("203.0.113.1", ""))
		require.Equal(t, 4, strings.Count(f.pod.IP("rule"), "192.0.2.50"), "a renewal adds no rules")
	}
	withoutRouter := config.WithLease(&types.Lease{Address: config.Lease().Address, Expires: config.Lease().Expires})
	require.NoError(t, f.ApplyLease(f.attached, withoutRouter))
	require.Contains(t, f.pod.IP(lookUp), "dev eth0", "the server no longer sends a router")
	require.NoError(t, f.ApplyLease(f.attached, config))
	require.Contains(t, f.pod.IP(lookUp), "via 198.51.100.1 dev net1")
	require.Contains(t, f.pod.IP("route replace default via 192.0.2.7", lookUp), "via 192.0.2.7 ",
		"the workload has chosen a VPN gateway")

	f.detach(f.dev, config)
	f.host.RequireRestored(f.dev)
	require.Equal(t, before, f.pod.IP("rule"))
}

func TestLeasedAddressAnswersAnotherNetworkThroughItsRouter(t *testing.T) {
	f := setupLAN(t)
	before := f.pod.IP("rule")
	var detach []func()
	for n, subnet := range []string{"192.0.2.", "198.51.100."} {
		config := types.DeviceConfig{PodIfName: fmt.Sprint("net", n), Network: "lan",
			Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{}}}
		f.attachNIC(config)
		config = config.WithLease(&types.Lease{
			Address: netip.MustParsePrefix(subnet + "50/24"), Router: netip.MustParseAddr(subnet + "1"),
			Expires: time.Now().Add(time.Hour),
		})
		require.NoError(t, f.ApplyLease(f.attached, config))
		dev := f.dev
		detach = append(detach, func() { f.detach(dev, config) })
	}
	f.pod.IP("link add docker0 up type bridge", "address add 172.17.0.1/16 dev docker0")
	require.NoError(t, f.examine().Drift)
	for lookUp, want := range map[string]string{
		"192.0.2.9 from 198.51.100.50": "via 198.51.100.1 dev net1", "198.51.100.9 from 192.0.2.50": "via 192.0.2.1 dev net0",
		"192.0.2.9 from 192.0.2.50": "192.0.2.50 dev net0", "198.51.100.9": "198.51.100.9 dev net1",
		"172.17.0.9 from 192.0.2.50": "dev docker0",
	} {
		require.Contains(t, f.pod.IP("route get "+lookUp), want)
	}
	for _, detach := range detach {
		detach()
	}
	require.Equal(t, before, f.pod.IP("rule"))
}

func TestLeaseBesideAnotherDevice(t *testing.T) {
	f := setupLAN(t)
	other := preferred(false)
	multicast := types.Route{To: netip.MustParsePrefix("224.0.0.0/4")}
	f.listCluster()
	other.Joined.Routes = append(other.Joined.Routes, multicast)
	f.attachNIC(other)
	config := types.DeviceConfig{PodIfName: "net2", Network: "lan", Joined: &types.Network{
		DHCP: &v2alpha1.NetworkDHCP{}, Routes: []types.Route{multicast},
	}}
	f.attachNIC(config)
	require.NoError(t, f.ApplyLease(f.attached, config.WithLease(&types.Lease{
		Address: netip.MustParsePrefix("198.51.100.9/24"), Router: netip.MustParseAddr("198.51.100.1"),
		Expires: time.Now().Add(time.Hour),
	})))
	for from, want := range map[string]string{"198.51.100.9": "net2", "": "net1", podtest.LAN4.PodEth0: "eth0"} {
		require.Equal(t, want, f.pod.InterfaceFor("203.0.113.1", from), from)
	}
}

func TestRepliesReachTheNodeWithoutAReplyRoute(t *testing.T) {
	f := setupLAN(t)
	f.attach("macvlan", types.DeviceConfig{PodIfName: "net1"})
	f.pod.IP("route add 192.0.2.0/24 dev net1", "address add 10.244.1.5/24 dev eth0")
	f.repair()
	require.Equal(t, "eth0", f.pod.InterfaceFor(podtest.LAN4.Node, podtest.LAN4.PodEth0))
}

func TestUnusableNextHopIsThePodsProblem(t *testing.T) {
	f := setupLAN(t)
	f.pod.IP("route add fd00::1 dev eth0", "route replace 0.0.0.0/0 via inet6 fd00::1 dev eth0", "route del fd00::1")
	f.attachNIC(podtest.WithAddresses(false))
	require.Equal(t, "eth0", f.pod.InterfaceFor(podtest.LAN6.Neighbor, podtest.LAN6.PodEth0))
}

func TestRenewalReplacesTheRoutesOfALease(t *testing.T) {
	for name, cni := range map[string]*types.CNIConfig{"network": nil, "converted": {Plugin: "macvlan"}} {
		t.Run(name, func(t *testing.T) {
			f := setupLAN(t)
			config := types.DeviceConfig{PodIfName: "net1", Network: "lan", CNI: cni,
				Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{UseRoutes: true}}}
			f.attachNIC(config)
			through := func(router string) types.DeviceConfig {
				via := netip.MustParseAddr(router)
				return config.WithLease(&types.Lease{
					Address: netip.MustParsePrefix("192.0.2.50/24"), Router: via, Expires: time.Now().Add(time.Hour),
					Routes: []types.Route{
						{To: netip.MustParsePrefix("0.0.0.0/0"), Via: via, Metric: 1003},
						{To: netip.MustParsePrefix("203.0.113.0/24"), Via: via, Metric: 1003},
					},
				})
			}
			before, after := through("192.0.2.1"), through("192.0.2.254")
			require.NoError(t, f.ApplyLease(f.attached, before))
			f.pod.IP("route add 198.51.100.0/24 via 192.0.2.7")
			require.NoError(t, f.RemoveFormerRoutes(f.attached, before, after))
			require.NoError(t, f.ApplyLease(f.attached, after))
			routes := f.pod.IP("route show table all dev net1")
			require.NotContains(t, routes, "via 192.0.2.1 ")
			require.Contains(t, routes, "203.0.113.0/24 via 192.0.2.254")
			require.Contains(t, routes, "198.51.100.0/24 via 192.0.2.7", "the pod's own route stays")
		})
	}
}
