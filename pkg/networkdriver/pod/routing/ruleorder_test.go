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
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// A running pod has a macvlan with a preferred route and keepOnEth0, and a NIC with a lease. Each step of the change
// from the rules of release 0.6.0 routes its packets as before.
func TestRulesOfRelease060KeepTheirPaths(t *testing.T) {
	f := setupLAN(t)
	first := preferred(false)
	f.listCluster("10.96.0.0/12")
	first.Joined.KeepOnEth0 = []netipx.IPRange{netipx.MustParseIPRange("192.0.2.240-192.0.2.250")}
	f.attach("macvlan", first)
	macvlan := f.attached.IfIndex
	second := types.DeviceConfig{PodIfName: "net2", Network: "other", Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{}}}
	f.attachNIC(second)
	lease := &types.Lease{
		Address: netip.MustParsePrefix("198.51.100.50/25"), Router: netip.MustParseAddr("198.51.100.1"),
		Expires: time.Now().Add(time.Hour),
	}
	require.NoError(t, f.ApplyLease(f.attached, second.WithLease(lease)))
	requirePaths := func() {
		t.Helper()
		for _, path := range [][3]string{
			{"", "203.0.113.1", "net1"}, {"", "10.96.0.1", "eth0"}, {"", podtest.LAN4.Node, "eth0"},
			{"", "192.0.2.240", "eth0"},
			{podtest.LAN4.PodLAN, "192.0.2.240", "net1"}, {podtest.LAN4.PodEth0, podtest.LAN4.Node, "eth0"},
			{podtest.LAN4.PodEth0, "203.0.113.1", "eth0"}, {podtest.LAN4.PodEth0, podtest.LAN4.Neighbor, "eth0"},
			{"198.51.100.50", "203.0.113.1", "net2"},
		} {
			require.Equal(t, path[2], f.pod.InterfaceFor(path[1], path[0]), "%q\n%s", path, f.pod.IP("rule"))
		}
	}
	requirePaths()

	rules, err := f.pod.RuleList(netlink.FAMILY_V4)
	require.NoError(t, err)
	for _, r := range routing.OwnRules(rules) {
		require.NoError(t, f.pod.RuleDel(r.Rule))
	}
	const nodeTable = routing.PrimaryTable - 1
	f.pod.IP("route del 192.0.2.2", fmt.Sprint("route add 192.0.2.2 via 169.254.1.1 table ", nodeTable))
	for rule := range strings.Lines(fmt.Sprintf(`1202 from 10.244.1.5 nop protocol 79
		1202 from 198.51.100.50 nop protocol 78
		1049 from 10.244.1.5 goto 1202 protocol 79
		1050 from 192.0.2.10 to 192.0.2.2 lookup main protocol 78
		1051 to 192.0.2.2 lookup %[1]d protocol 78
		1060 not from 192.0.2.10 lookup %[2]d protocol 78
		1099 from 198.51.100.50 goto 1202 protocol 78
		1100 to 10.96.0.0/12 lookup main protocol 78
		1100 lookup main suppress_prefixlength 0 protocol 78
		1101 lookup %[3]d protocol 78
		32765 from 198.51.100.50 lookup main suppress_prefixlength 0 protocol 78
		32765 from 198.51.100.50 lookup main suppress_ifgroup 0 protocol 78
		32765 from 198.51.100.50 lookup %[4]d protocol 78
		32765 from 10.244.1.5 lookup %[1]d protocol 79
		32765 from 10.244.1.5 lookup main suppress_prefixlength 24 protocol 79
		32765 from 10.244.1.5 lookup %[5]d protocol 79`,
		nodeTable, routing.FirstKeptTable+macvlan, routing.PreferredTable,
		routing.FirstLeaseTable+f.attached.IfIndex, routing.FirstReplyTable+24)) {
		f.pod.IP("rule add priority " + strings.TrimSpace(rule))
	}
	requirePaths()

	require.NoError(t, f.WithPod(f.pod.Path, func(host, pod *nic.Place) error {
		return f.Router().KeepPrimaryInSteps(host, pod, "veth", f.attached.IfIndex, requirePaths)
	}))
	requirePaths()
	require.Equal(t, "net1", f.pod.InterfaceFor(podtest.LAN4.Node, podtest.LAN4.PodLAN),
		"only this path is lost between the steps")
	require.Contains(t, f.pod.IP("rule"), fmt.Sprint("1101:\tfrom all lookup ", routing.PreferredTable))

	require.NoError(t, f.RemoveAddress(f.attached, lease.Address))
	require.NoError(t, f.ApplyLease(f.attached, second.WithLease(lease)))
	requirePaths()
	require.NoError(t, f.Mover.RouteDrift(f.dev, f.attached))
}
