// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

func preferred(policyRouting bool) types.DeviceConfig {
	routes := []types.Route{podtest.Route("0.0.0.0/0", "192.0.2.1", 0), podtest.Route("::/0", "2001:db8::1", 0)}
	routes[0].Preferred, routes[1].Preferred = true, true
	return podtest.WithAddresses(policyRouting, routes...)
}

func TestPreferredRoute(t *testing.T) {
	for _, policyRouting := range []bool{false, true} {
		f := setup(t)
		f.listCluster("10.244.0.0/16", "10.96.0.0/12", "fd00::/16")
		f.pod.AddPrimary()
		before, err := f.pod.RuleList(netlink.FAMILY_ALL)
		require.NoError(t, err)
		dev := f.host.AddLink("nic0")
		config := preferred(policyRouting)
		require.NoError(t, f.host.LinkSetUp(f.host.Link(dev.Peer)))
		for range 2 {
			_, err := f.Attach(f.ctx, f.pod.Path, dev, config)
			require.NoError(t, err)
		}
		for _, c := range []struct{ to, from, want string }{
			{"203.0.113.9", "", "net1"}, {"2001:db8:9::9", "", "net1"}, {"203.0.113.9", "192.0.2.10", "net1"},
			{"192.0.2.77", "", "net1"},
			{"10.96.0.1", "", "eth0"}, {"10.244.7.7", "", "eth0"}, {"fd00:9::1", "", "eth0"},
			{"203.0.113.9", "10.244.1.5", "eth0"}, {"2001:db8:9::9", "fd00:1::5", "eth0"},
		} {
			require.Equal(t, c.want, f.pod.InterfaceFor(c.to, c.from), "to %s from %q", c.to, c.from)
		}

		require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
		require.Equal(t, "eth0", f.pod.InterfaceFor("203.0.113.9", ""), "even before the rules are removed")
		require.NoError(t, f.RemoveRules(f.pod.Path, dev, config))
		after, err := f.pod.RuleList(netlink.FAMILY_ALL)
		require.NoError(t, err)
		require.Equal(t, before, after)
	}
}

func TestPreferredRouteNeedsClusterCIDRs(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("nic0")
	_, err := f.Attach(f.ctx, f.pod.Path, dev, preferred(false))
	require.ErrorContains(t, err, "clusterCIDRs")
	f.host.RequireRestored(dev)
}
