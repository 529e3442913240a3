// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const (
	loseRoute, regainRoute     = "route del default dev nic0", "route add default dev nic0 metric 100"
	loseAddress, regainAddress = "address flush dev nic0", "address add 192.0.2.2/24 dev nic0"
)

// withBackup returns a node on the LAN of nic0, which has a backup uplink.
func withBackup(t *testing.T) *host {
	h := newHost(t, macvlan)
	h.needs("macvlan")
	testenv.IP(t, h.k.netns, regainAddress, regainRoute, "address add 198.51.100.2/24 dev switch",
		"route add default dev switch metric 200")
	h.hasNodeAndPods("192.0.2.2")
	require.Equal(t, "nic0", h.scanDefault().KernelIfName)
	return h
}

func (h *host) hasNodeAndPods(address string, pods ...*pod) {
	h.hasPods(pods...)
	h.k.node.Addresses = func() ([]netip.Addr, <-chan struct{}) { return []netip.Addr{netip.MustParseAddr(address)}, nil }
	h.k.node.Pods = func(string) []string { return []string{"a/app"} }
}

func (h *host) defaultAfter(commands ...string) string {
	testenv.IP(h.t, h.k.netns, commands...)
	return h.scanDefault().KernelIfName
}

func TestShortFailoverMovesNoNetwork(t *testing.T) {
	h := withBackup(t)
	require.Equal(t, "nic0", h.defaultAfter(loseRoute))
	p := h.runOnDefault(defaultParent, "0", network(0, 0))
	require.Equal(t, h.link("nic0").Attrs().Index, p.link().Attrs().ParentIndex)
	require.Empty(t, p.health())
	require.Equal(t, "nic0", h.defaultAfter("route add default dev nic0 metric 20100"), "as NetworkManager fails over")
	require.Equal(t, "nic0", h.defaultAfter(loseRoute, "route del default dev switch"), "without any default route")

	h.k.state.defaultNIC.Store(nil) // as after a restart
	h.hasNodeAndPods("192.0.2.2", p)
	require.Equal(t, "nic0", h.defaultAfter("route add default dev switch metric 200"))
	require.Empty(t, p.health())

	h.hasNodeAndPods("192.0.2.2")
	choice := h.k.state.defaultNIC.Load()
	choice.routedAt = choice.routedAt.Add(-failoverLimit)
	require.Equal(t, "switch", h.scanDefault().KernelIfName, "the route has moved permanently")
}

// Without --node-ip, kubelet reports the address of the default route's NIC.
func TestNodeAddressFollowsTheFailover(t *testing.T) {
	h := withBackup(t)
	h.hasNodeAndPods("198.51.100.2")
	require.Equal(t, "nic0", h.defaultAfter(loseRoute))
	require.Equal(t, "nic0", h.defaultAfter(regainRoute))
	require.Equal(t, "nic0", h.defaultAfter(loseRoute, "route add default dev nic0 metric 20100"), "before kubelet's update")
	require.Equal(t, "switch", h.defaultAfter(loseRoute, loseAddress))

	h.k.state.defaultNIC.Store(nil) // as after a restart
	h.scanDefault()
	h.hasNodeAndPods("192.0.2.2")
	require.Equal(t, "nic0", h.defaultAfter(regainAddress, regainRoute), "a better route is no failover")
}

func TestRouteReturnsFromTheNodesNIC(t *testing.T) {
	h := withBackup(t)
	h.hasNodeAndPods("198.51.100.2")
	h.k.state.defaultNIC.Store(nil) // The Node has never had the address of nic0.
	h.scanDefault()
	require.Equal(t, "switch", h.defaultAfter(loseRoute))
	require.Equal(t, "nic0", h.defaultAfter(regainRoute))
}

func TestPodOnTheWrongNIC(t *testing.T) {
	h := withBackup(t)
	require.Equal(t, "switch", h.defaultAfter(loseRoute, loseAddress))
	p := h.runOnDefault(defaultParent, "0", network(0, 0))
	h.hasNodeAndPods("192.0.2.2", p)
	require.Empty(t, h.problems(defaultParent))
	require.Empty(t, p.health())

	testenv.IP(t, h.k.netns, regainAddress, regainRoute)
	for range 2 {
		problems := h.problems(defaultParent)
		require.Len(t, problems, 1)
		require.Contains(t, problems[0].Message,
			"default (switch) cannot follow the default route to nic0 while pods use it (a/app); to fix it: drain the node")
		require.Len(t, p.health(), 1)
		require.Contains(t, p.health()[0], "WrongParent: its parent is switch, but the node's default route uses nic0")
		h.k.state.defaultNIC.Store(nil) // as after a restart
	}
	h.hasNodeAndPods("192.0.2.2")
	require.Equal(t, "nic0", h.scanDefault().KernelIfName)
}

func TestEarlierFailoverLeavesNoTrace(t *testing.T) {
	h := withBackup(t)
	for _, restarts := range []bool{false, true} {
		require.Equal(t, "switch", h.defaultAfter(loseRoute, loseAddress))
		if restarts {
			h.k.state.defaultNIC.Store(nil)
			h.scanDefault()
		}
		require.Equal(t, "nic0", h.defaultAfter(regainAddress, regainRoute))
		require.Equal(t, "nic0", h.defaultAfter(loseRoute))
		require.Equal(t, "nic0", h.defaultAfter(regainRoute))
	}
}
