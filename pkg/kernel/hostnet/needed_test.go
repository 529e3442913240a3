// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnet

import (
	"log/slog"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestNeeded(t *testing.T) {
	ns := testenv.NetNS(t)
	testenv.IP(t, ns, "link set lo up",
		"link add lan index 10 up type veth peer name other index 11", "link set other up",
		"link add pods index 12 up type veth peer name kube-ipvs0 index 13", "link set kube-ipvs0 up",
		"address add 192.0.2.10/24 dev other", "address add 192.0.2.11/24 dev lan", "address add 192.0.2.47/32 dev pods",
		"address add 2001:db8::11/64 dev lan", "address add 192.0.2.80/32 dev kube-ipvs0",
		"route add default via 192.0.2.1 dev lan", "route add ::/0 via 2001:db8::1 dev lan",
		"route add default dev other table 7", "route add local default dev lo table 8",
		"route add 10.1.0.0/16 nexthop via 192.0.2.2 dev lan nexthop via 192.0.2.3 dev lan",
		"route add 192.0.2.32/27 dev other", "route add 192.0.2.48/28 dev pods",
		"route add 192.0.2.90/32 dev other table 7", "route add 2001:db8::100/120 dev other",
		"route add local 192.0.2.96/30 dev lo", "route add blackhole 192.0.2.128/26")
	conn, err := rtlink.DialPath(slog.New(slog.DiscardHandler), ns)
	require.NoError(t, err)
	defer conn.Close()
	needed, err := ReadNeeded(conn, []int{10, 12})
	require.NoError(t, err)
	for want, addrs := range map[string][]string{
		"is the node's own":        {"192.0.2.10", "192.0.2.11", "192.0.2.47", "192.0.2.98", "2001:db8::11"},
		"is a gateway of the node": {"192.0.2.1", "192.0.2.2", "192.0.2.3", "2001:db8::1"},

		"is in 192.0.2.32/27, which the node routes through another interface":     {"192.0.2.33"},
		"is in 192.0.2.90/32, which the node routes through another interface":     {"192.0.2.90"},
		"is in 2001:db8::100/120, which the node routes through another interface": {"2001:db8::101"},

		"": {"192.0.2.20", "192.0.2.50", "192.0.2.80", "192.0.2.130", "10.1.0.1", "198.51.100.1", "2001:db8::20", "fe80::9"},
	} {
		for _, text := range addrs {
			addr := netip.MustParseAddr(text)
			assert.Equal(t, want, needed.Why(addr), text)
			var builder netipx.IPSetBuilder
			builder.Add(addr)
			needed.RemoveFrom(&builder)
			rest, err := builder.IPSet()
			require.NoError(t, err)
			assert.Equal(t, want == "", rest.Contains(addr), text)
		}
	}
}
