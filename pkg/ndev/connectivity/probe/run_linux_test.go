// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package probe

import (
	"net/netip"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netns"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestRun(t *testing.T) {
	testenv.Privileged(t)
	v4, v6 := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("fe80::1")
	for name, test := range map[string]struct {
		onPeer string
		want   Result
	}{
		"healthy":    {"true", Result{9000, true}},
		"small MTU":  {"ip link set lan mtu 1500", Result{1500, true}},
		"absent":     {"ip address flush dev lan", Result{}},
		"no carrier": {"ip link set lan down", Result{}},
		"no echo":    {"cd /proc/sys/net; echo 1 | tee ipv4/icmp_echo_ignore_all ipv6/icmp/echo_ignore_all", Result{0, true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pod, peer := testenv.Segment(t)
			testenv.IP(t, peer, "link set lan mtu 9000", "address add 192.0.2.1/24 dev lan",
				"address add fe80::1/64 dev lan nodad", "route add 2001:db8::/64 dev lan")
			testenv.IP(t, pod, "link set net1 mtu 9000", "address add 192.0.2.2/24 dev net1",
				"address add 2001:db8::2/64 dev net1 nodad", "route add default via 192.0.2.1 table 100")
			require.NoError(t, testenv.Command(t, peer, "sh", "-c", test.onPeer).Run())

			runtime.LockOSThread() // the thread exits with the test
			ns, err := netns.GetFromPath(pod)
			require.NoError(t, err)
			defer ns.Close()
			require.NoError(t, netns.Set(ns))
			require.NoError(t, os.WriteFile("/proc/sys/net/ipv4/ping_group_range", []byte("0 0"), 0))

			got, err := Run(Request{Interface: "net1", Wait: 3 * time.Second, Targets: []Target{{v4, 9000}, {v6, 9000}}})
			require.NoError(t, err)
			require.Equal(t, []Result{test.want, test.want}, got.Results)
			require.Equal(t, name == "no carrier", got.Link.NoCarrier)
			require.Equal(t, []netip.Addr{v4}, got.Link.NextHops)
			require.True(t, got.Link.HasRouteTo(netip.MustParseAddr("198.51.100.1")))
			require.False(t, got.Link.HasRouteTo(netip.MustParseAddr("2001:db8:1::1")))
		})
	}
}
