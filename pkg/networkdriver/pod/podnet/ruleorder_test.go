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
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// A running pod has a macvlan with a preferred route and keepOnEth0, and a NIC with a lease. Each step of the change
// from the rules of release 0.6.0 routes its packets as before.
func TestRulesOfRelease060KeepTheirPaths(t *testing.T) {
	f := setupLAN(t)
	first := preferred(false)
	var cluster netipx.IPSetBuilder
	cluster.AddPrefix(netip.MustParsePrefix("10.96.0.0/12"))
	f.cfg.ClusterCIDRs, _ = cluster.IPSet()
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
			{"", "203.0.113.1", "net1"}, {"", "10.96.0.1", "eth0"}, {"", lan4.node, "eth0"}, {"", "192.0.2.240", "eth0"},
			{lan4.podLAN, "192.0.2.240", "net1"}, {lan4.podEth0, lan4.node, "eth0"},
			{lan4.podEth0, "203.0.113.1", "eth0"}, {lan4.podEth0, lan4.neighbor, "eth0"},
			{"198.51.100.50", "203.0.113.1", "net2"},
		} {
			require.Equal(t, path[2], f.pod.interfaceFor(path[1], path[0]), "%q\n%s", path, f.pod.ip("rule"))
		}
	}
	requirePaths()

	rules, err := f.pod.RuleList(netlink.FAMILY_V4)
	require.NoError(t, err)
	for _, r := range ownRules(rules) {
		require.NoError(t, f.pod.RuleDel(r.Rule))
	}
	const nodeTable = primaryTable - 1
	f.pod.ip("route del 192.0.2.2", fmt.Sprint("route add 192.0.2.2 via 169.254.1.1 table ", nodeTable))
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
		nodeTable, firstKeptTable+macvlan, preferredTable, firstLeaseTable+f.attached.IfIndex, firstReplyTable+24)) {
		f.pod.ip("rule add priority " + strings.TrimSpace(rule))
	}
	requirePaths()

	require.NoError(t, f.inPod(f.pod.path, func(host, pod *nic.Place) error {
		u, err := f.planPrimary(host, pod, "veth", f.attached.IfIndex)
		require.NoError(t, err)
		require.NoError(t, f.applyUpdate(pod, update{routes: u.routes, missing: u.missing}))
		for _, rule := range u.stale {
			requirePaths()
			require.NoError(t, deleteRule(pod, rule))
		}
		return nil
	}))
	requirePaths()
	require.Equal(t, "net1", f.pod.interfaceFor(lan4.node, lan4.podLAN), "only this path is lost between the steps")
	require.Contains(t, f.pod.ip("rule"), fmt.Sprint("1101:\tfrom all lookup ", preferredTable))

	require.NoError(t, f.RemoveAddress(f.attached, lease.Address))
	require.NoError(t, f.ApplyLease(f.attached, second.WithLease(lease)))
	requirePaths()
	require.NoError(t, f.Mover.RouteDrift(f.dev, f.attached))
}
