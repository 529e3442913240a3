// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnet

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// addPrimary gives the namespace an eth0 with default routes, as a CNI plugin does.
func (ns *testNS) addPrimary() {
	peer := ns.addLink("eth0").peer
	eth0 := ns.link("eth0")
	require.NoError(ns.tb, ns.LinkSetUp(ns.link(peer)))
	require.NoError(ns.tb, ns.LinkSetUp(eth0))
	for address, gateway := range map[string]string{"10.244.1.5/24": "10.244.1.1", "fd00:1::5/64": "fd00:1::1"} {
		addr, err := netlink.ParseAddr(address)
		require.NoError(ns.tb, err)
		require.NoError(ns.tb, ns.AddrAdd(eth0, addr))
		require.NoError(ns.tb, ns.RouteAdd(&netlink.Route{LinkIndex: eth0.Attrs().Index, Gw: net.ParseIP(gateway)}))
	}
}

// interfaceFor asks the kernel by which interface it would send a packet. from may be empty.
func (ns *testNS) interfaceFor(to, from string) string {
	routes, err := ns.RouteGetWithOptions(net.ParseIP(to), &netlink.RouteGetOptions{SrcAddr: net.ParseIP(from)})
	require.NoError(ns.tb, err)
	link, err := ns.LinkByIndex(routes[0].LinkIndex)
	require.NoError(ns.tb, err)
	return link.Attrs().Name
}

func preferred(policyRouting bool) types.DeviceConfig {
	routes := []types.Route{route("0.0.0.0/0", "192.0.2.1", 0), route("::/0", "2001:db8::1", 0)}
	routes[0].Preferred, routes[1].Preferred = true, true
	return withAddresses(policyRouting, routes...)
}

func TestPreferredRoute(t *testing.T) {
	var cluster netipx.IPSetBuilder
	for _, cidr := range []string{"10.244.0.0/16", "10.96.0.0/12", "fd00::/16"} {
		cluster.AddPrefix(netip.MustParsePrefix(cidr))
	}
	for _, policyRouting := range []bool{false, true} {
		f := setup(t)
		f.cfg.ClusterCIDRs, _ = cluster.IPSet()
		f.pod.addPrimary()
		before, err := f.pod.RuleList(netlink.FAMILY_ALL)
		require.NoError(t, err)
		dev := f.host.addLink("nic0")
		config := preferred(policyRouting)
		require.NoError(t, f.host.LinkSetUp(f.host.link(dev.peer)))
		for range 2 {
			_, err := f.Attach(f.ctx, f.pod.path, dev, config)
			require.NoError(t, err)
		}
		for _, c := range []struct{ to, from, want string }{
			{"203.0.113.9", "", "net1"}, {"2001:db8:9::9", "", "net1"}, {"203.0.113.9", "192.0.2.10", "net1"},
			{"192.0.2.77", "", "net1"},
			{"10.96.0.1", "", "eth0"}, {"10.244.7.7", "", "eth0"}, {"fd00:9::1", "", "eth0"},
			{"203.0.113.9", "10.244.1.5", "eth0"}, {"2001:db8:9::9", "fd00:1::5", "eth0"},
		} {
			require.Equal(t, c.want, f.pod.interfaceFor(c.to, c.from), "to %s from %q", c.to, c.from)
		}

		require.NoError(t, f.Detach(f.ctx, f.pod.path, dev))
		require.Equal(t, "eth0", f.pod.interfaceFor("203.0.113.9", ""), "even before the rules are removed")
		require.NoError(t, f.RemoveRules(f.pod.path, dev, config))
		after, err := f.pod.RuleList(netlink.FAMILY_ALL)
		require.NoError(t, err)
		require.Equal(t, before, after)
	}
}

func TestPreferredRouteNeedsClusterCIDRs(t *testing.T) {
	f := setup(t)
	dev := f.host.addLink("nic0")
	_, err := f.Attach(f.ctx, f.pod.path, dev, preferred(false))
	require.ErrorContains(t, err, "clusterCIDRs")
	f.host.requireRestored(dev)
}
