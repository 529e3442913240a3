// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// A pod on two networks with forwarding routes both IP families between two other namespaces.
func TestForwarding(t *testing.T) {
	f := setup(t)
	f.pod.SetSysctl("ipv4/conf/all/forwarding", "0")
	f.pod.AddPrimary()
	prefix := netip.MustParsePrefix
	var ends [2][]*net.UDPConn
	for i, n := range []string{"1", "2"} {
		dev := f.host.AddLink("v" + n)
		forwarding := true
		config := types.DeviceConfig{PodIfName: "net" + n, Network: "n", Joined: &types.Network{
			Addresses: []netip.Prefix{prefix("10.0." + n + ".1/24"), prefix("fd01:" + n + "::1/64")},
			Interface: types.InterfaceSettings{Forwarding: &forwarding},
		}}
		config.InterfaceSysctlIPv6 = map[string]string{"accept_dad": "0"} // neighbor discovery needs a link-local address
		_, err := f.Attach(f.ctx, f.pod.Path, dev, config)
		require.NoError(t, err)

		end := podtest.NewNS(t)
		peer := f.host.Link(dev.Peer)
		require.NoError(t, f.host.LinkSetAlias(peer, dev.Peer))
		dev.ID.Index = peer.Attrs().Index
		dev.ID.Alias = dev.Peer
		config.Joined = &types.Network{
			Addresses: []netip.Prefix{prefix("10.0." + n + ".2/24"), prefix("fd01:" + n + "::2/64")},
			Routes: []types.Route{podtest.Route("0.0.0.0/0", "10.0."+n+".1", 0),
				podtest.Route("::/0", "fd01:"+n+"::1", 0)},
		}
		_, err = f.Attach(f.ctx, end.Path, f.host.Prepared(dev, dev.Peer), config)
		require.NoError(t, err)
		for _, a := range config.Joined.Addresses {
			ends[i] = append(ends[i], end.ListenUDP(a.Addr()))
		}
	}
	for family, from := range ends[0] {
		to := ends[1][family]
		require.Eventually(t, func() bool {
			_, _ = from.WriteTo([]byte("x"), to.LocalAddr())
			_ = to.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
			_, _, err := to.ReadFrom(make([]byte, 1))
			return err == nil
		}, 10*time.Second, time.Millisecond, "to %s", to.LocalAddr())
	}
	require.Equal(t, "0", f.pod.Sysctl("ipv6/conf/eth0/forwarding"), "eth0 stays a host")
	require.Equal(t, "0", f.pod.Sysctl("ipv6/conf/default/forwarding"))
}

// A value in conf/all, which a pod inherits from its node, overrides no sysctl of a claim, and still applies to the
// pod's other interfaces.
func TestSysctlsWinOverAll(t *testing.T) {
	f := setup(t)
	f.pod.AddPrimary()
	for name, all := range map[string]string{"rp_filter": "2", "send_redirects": "1", "accept_source_route": "0"} {
		f.pod.SetSysctl("ipv4/conf/all/"+name, all)
	}
	f.pod.SetSysctl("ipv4/conf/eth0/rp_filter", "0")
	f.pod.SetSysctl("ipv4/conf/eth0/accept_source_route", "1")
	config := types.DeviceConfig{PodIfName: "net1", InterfaceSysctlIPv4: map[string]string{
		"rp_filter": "1", "send_redirects": "0", "accept_source_route": "1",
	}}
	_, err := f.Attach(f.ctx, f.pod.Path, f.host.AddLink("v0"), config)
	require.NoError(t, err)
	both := func(dir, name string) (string, string) {
		return f.pod.Sysctl("ipv4/conf/all/" + name), f.pod.Sysctl("ipv4/conf/" + dir + "/" + name)
	}
	higher := func(a, b string) string { return max(a, b) }
	lower := func(a, b string) string { return min(a, b) }
	for dir, want := range map[string][]string{"net1": {"1", "0", "1"}, "eth0": {"2", "1", "0"}, "default": {"2", "1", "0"}} {
		require.Equal(t, want, []string{
			higher(both(dir, "rp_filter")), higher(both(dir, "send_redirects")), lower(both(dir, "accept_source_route")),
		}, dir)
	}
}
