// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// Traffic leaves by the rail of its source address, or without one by the rail of its destination.
func TestRailRoutes(t *testing.T) {
	f := setup(t)
	for _, rail := range []struct{ name, address, via, to string }{
		{"rail0", "10.0.0.1/31", "10.0.0.0", "10.0.0.0/16"},
		{"rail0-1", "10.0.0.3/31", "10.0.0.2", "10.0.0.0/16"},
		{"rail1", "10.1.0.0/31", "10.1.0.1", "10.1.0.0/16"},
		{"rail2", "fd00::1/127", "fd00::", "fd00::/64"},
	} {
		dev := f.host.AddLink("v" + rail.name)
		require.NoError(t, f.host.LinkSetUp(f.host.Link(dev.Peer)))
		config := podtest.WithAddresses(true, podtest.Route(rail.to, rail.via, 0))
		config.PodIfName = ""
		config.Joined.RailIfName = rail.name
		config.Joined.Routes[0].AlsoInMain = true
		config.Joined.Addresses = []netip.Prefix{netip.MustParsePrefix(rail.address)}
		for range 2 {
			_, err := f.Attach(f.ctx, f.pod.Path, dev, config)
			require.NoError(t, err)
		}
	}
	for _, tt := range []struct{ from, to, by string }{
		{"", "10.0.9.9", "rail0"}, {"10.0.0.3", "10.0.9.9", "rail0-1"}, {"", "10.1.9.9", "rail1"}, {"", "fd00::99", "rail2"},
	} {
		found, err := f.pod.RouteGetWithOptions(net.ParseIP(tt.to), &netlink.RouteGetOptions{SrcAddr: net.ParseIP(tt.from)})
		require.NoError(t, err, tt)
		require.Equal(t, f.pod.Link(tt.by).Attrs().Index, found[0].LinkIndex, tt)
	}
}
