// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnet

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
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// test/paths sends traffic through these rules. The tests here cover their life cycle.

// attachNIC gives the pod a device that is no subinterface.
func (f *lanFixture) attachNIC(config types.DeviceConfig) {
	var err error
	f.dev = f.host.addLink(config.PodIfName)
	f.host.ip("link set up " + f.dev.peer)
	f.attached, err = f.Attach(f.ctx, f.pod.path, f.dev, config)
	require.NoError(f.tb, err)
}

func (f *lanFixture) detach(dev fakeDevice, config types.DeviceConfig) {
	require.NoError(f.tb, f.Detach(f.ctx, f.pod.path, dev))
	require.NoError(f.tb, f.RemoveRules(f.pod.path, dev, config))
}

func (f *lanFixture) requireRepliesThrough(name string) {
	f.tb.Helper()
	for _, a := range []lanFamily{lan4, lan6} {
		require.Equal(f.tb, name, f.pod.interfaceFor(a.neighbor, a.podEth0))
	}
}

func TestRunningPodGetsReplyRoutes(t *testing.T) {
	f := setupLAN(t)
	f.cfg.ClusterCIDRs = &netipx.IPSet{}
	f.attachNIC(preferred(false))
	rules, err := f.pod.RuleList(netlink.FAMILY_ALL)
	require.NoError(t, err)
	for _, r := range ownRules(rules) {
		if r.stage == replyStage || r.stage == skipStage {
			require.NoError(t, f.pod.RuleDel(r.Rule))
		}
	}
	f.pod.ip(fmt.Sprint("route flush table ", firstReplyTable+24),
		"rule add priority 1100 from 10.244.1.5 lookup main protocol 78")
	f.requireRepliesThrough("net1") // as release 0.5.0 leaves a pod
	f.repair()
	f.requireRepliesThrough("eth0")
}

func TestReplyRoutesFollowTheDevices(t *testing.T) {
	f := setupLAN(t)
	second := withAddresses(false, route("198.18.0.0/15", "198.51.100.1", 0))
	before := f.pod.ip("rule")
	second.PodIfName = "net2"
	second.Joined.Addresses = []netip.Prefix{netip.MustParsePrefix("198.51.100.9/25")}
	f.attachNIC(second)
	leaving := f.dev
	attached := f.attached
	f.attachNIC(withAddresses(false))
	require.NoError(t, f.Mover.RouteDrift(leaving, attached))
	require.Equal(t, "eth0", f.pod.interfaceFor("198.18.0.1", lan4.podEth0))

	f.detach(leaving, second)
	f.requireRepliesThrough("eth0")
	f.detach(f.dev, withAddresses(false))
	require.Equal(t, before, f.pod.ip("rule"))
	require.NotContains(t, f.pod.ip("route show table all"), fmt.Sprint("proto ", replyProtocol))
}

func TestWorkloadKeepsItsRoutes(t *testing.T) {
	f := setupLAN(t)
	f.attachNIC(withAddresses(false, route("0.0.0.0/0", lan4.neighbor, 2000)))
	f.pod.ip("route add 198.18.0.0/24 via 192.0.2.1 protocol bgp", "route add 198.18.1.0/24 via 192.0.2.1 src 10.244.1.5",
		"link add tunnel up type bridge", "route prepend default dev tunnel")
	require.NoError(t, f.examine().Drift)
	for to, want := range map[string]string{"198.18.0.1": "net1", "198.18.1.1": "net1", "203.0.113.1": "tunnel"} {
		require.Equal(t, want, f.pod.interfaceFor(to, lan4.podEth0), to)
	}
}

// KubeVirt's bridge binding leaves such an eth0.
func TestEth0WithoutRoutesIsSkipped(t *testing.T) {
	f := setupLAN(t)
	f.pod.ip("route flush dev eth0")
	f.attachNIC(withAddresses(false))
	require.NotContains(t, f.pod.ip("rule"), lan4.podEth0)
	require.NoError(t, f.examine().Drift)
}

func TestLeasedAddressAnswersThroughItsRouter(t *testing.T) {
	f := setupLAN(t)
	before := f.pod.ip("rule")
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
		require.Contains(t, f.pod.ip(lookUp), "via "+router+" dev net1")
		require.Equal(t, "eth0", f.pod.interfaceFor("203.0.113.1", ""))
		require.Equal(t, 4, strings.Count(f.pod.ip("rule"), "192.0.2.50"), "a renewal adds no rules")
	}
	withoutRouter := config.WithLease(&types.Lease{Address: config.Lease().Address, Expires: config.Lease().Expires})
	require.NoError(t, f.ApplyLease(f.attached, withoutRouter))
	require.Contains(t, f.pod.ip(lookUp), "dev eth0", "the server no longer sends a router")
	require.NoError(t, f.ApplyLease(f.attached, config))
	require.Contains(t, f.pod.ip(lookUp), "via 198.51.100.1 dev net1")
	require.Contains(t, f.pod.ip("route replace default via 192.0.2.7", lookUp), "via 192.0.2.7 ",
		"the workload has chosen a VPN gateway")

	f.detach(f.dev, config)
	f.host.requireRestored(f.dev)
	require.Equal(t, before, f.pod.ip("rule"))
}

func TestLeasedAddressAnswersAnotherNetworkThroughItsRouter(t *testing.T) {
	f := setupLAN(t)
	before := f.pod.ip("rule")
	var detach []func()
	for n, subnet := range []string{"192.0.2.", "198.51.100."} {
		config := types.DeviceConfig{PodIfName: numbered("net", n), Network: "lan", Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{}}}
		f.attachNIC(config)
		config = config.WithLease(&types.Lease{
			Address: netip.MustParsePrefix(subnet + "50/24"), Router: netip.MustParseAddr(subnet + "1"),
			Expires: time.Now().Add(time.Hour),
		})
		require.NoError(t, f.ApplyLease(f.attached, config))
		dev := f.dev
		detach = append(detach, func() { f.detach(dev, config) })
	}
	f.pod.ip("link add docker0 up type bridge", "address add 172.17.0.1/16 dev docker0")
	require.NoError(t, f.examine().Drift)
	for lookUp, want := range map[string]string{
		"192.0.2.9 from 198.51.100.50": "via 198.51.100.1 dev net1", "198.51.100.9 from 192.0.2.50": "via 192.0.2.1 dev net0",
		"192.0.2.9 from 192.0.2.50": "192.0.2.50 dev net0", "198.51.100.9": "198.51.100.9 dev net1",
		"172.17.0.9 from 192.0.2.50": "dev docker0",
	} {
		require.Contains(t, f.pod.ip("route get "+lookUp), want)
	}
	for _, detach := range detach {
		detach()
	}
	require.Equal(t, before, f.pod.ip("rule"))
}

func TestListRoutesOfMissingObjects(t *testing.T) {
	lister := newNS(t).routeLister()
	for _, filter := range []routeFilter{{table: 77}, {link: 77}} {
		filter.family = netlink.FAMILY_V4
		filter.limit = 1
		routes, err := lister.list(filter)
		require.NoError(t, err)
		require.Empty(t, routes)
	}
}

func (ns *testNS) routeLister() *routeLister {
	lister := &routeLister{dial: func() (*rtlink.Conn, error) {
		conn := ns.dial()
		return conn, conn.CheckStrictly()
	}}
	ns.tb.Cleanup(lister.close)
	return lister
}

func TestListRoutesStopsAtTheLimit(t *testing.T) {
	const count = 5000 // more than one read from the socket returns
	ns := newNS(t)
	ns.ip("link set up lo")
	for i := range count {
		to := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 32)
		require.NoError(t, ns.RouteAdd(&netlink.Route{LinkIndex: 1, Dst: netipx.PrefixIPNet(to), Table: 77}))
	}
	lister := ns.routeLister()
	for _, limit := range []int{10, count} {
		routes, err := lister.list(routeFilter{family: netlink.FAMILY_V4, table: 77, limit: limit})
		require.NoError(t, err)
		require.Len(t, routes, limit)
		require.Equal(t, limit < count, lister.conn == nil, "the rest of a dump is not read")
	}
}

func TestLeaseBesideAnotherDevice(t *testing.T) {
	f := setupLAN(t)
	other := preferred(false)
	multicast := types.Route{To: netip.MustParsePrefix("224.0.0.0/4")}
	f.cfg.ClusterCIDRs = &netipx.IPSet{}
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
	for from, want := range map[string]string{"198.51.100.9": "net2", "": "net1", lan4.podEth0: "eth0"} {
		require.Equal(t, want, f.pod.interfaceFor("203.0.113.1", from), from)
	}
}

func TestRepliesReachTheNodeWithoutAReplyRoute(t *testing.T) {
	f := setupLAN(t)
	f.attach("macvlan", types.DeviceConfig{PodIfName: "net1"})
	f.pod.ip("route add 192.0.2.0/24 dev net1", "address add 10.244.1.5/24 dev eth0")
	f.repair()
	require.Equal(t, "eth0", f.pod.interfaceFor(lan4.node, lan4.podEth0))
}

func TestUnusableNextHopIsThePodsProblem(t *testing.T) {
	f := setupLAN(t)
	f.pod.ip("route add fd00::1 dev eth0", "route replace 0.0.0.0/0 via inet6 fd00::1 dev eth0", "route del fd00::1")
	f.attachNIC(withAddresses(false))
	require.Equal(t, "eth0", f.pod.interfaceFor(lan6.neighbor, lan6.podEth0))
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
			f.pod.ip("route add 198.51.100.0/24 via 192.0.2.7")
			require.NoError(t, f.RemoveFormerRoutes(f.attached, before, after))
			require.NoError(t, f.ApplyLease(f.attached, after))
			routes := f.pod.ip("route show table all dev net1")
			require.NotContains(t, routes, "via 192.0.2.1 ")
			require.Contains(t, routes, "203.0.113.0/24 via 192.0.2.254")
			require.Contains(t, routes, "198.51.100.0/24 via 192.0.2.7", "the pod's own route stays")
		})
	}
}
