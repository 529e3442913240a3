// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

func TestListRoutesOfMissingObjects(t *testing.T) {
	lister := listerOf(podtest.NewNS(t))
	for _, filter := range []routeFilter{{table: 77}, {link: 77}} {
		filter.family = netlink.FAMILY_V4
		filter.limit = 1
		routes, err := lister.list(filter)
		require.NoError(t, err)
		require.Empty(t, routes)
	}
}

func listerOf(ns *podtest.NS) *routeLister {
	lister := &routeLister{dial: func() (*rtlink.Conn, error) {
		conn := ns.Dial()
		return conn, conn.CheckStrictly()
	}}
	ns.TB.Cleanup(lister.close)
	return lister
}

func TestListRoutesStopsAtTheLimit(t *testing.T) {
	const count = 5000 // more than one read from the socket returns
	ns := podtest.NewNS(t)
	ns.IP("link set up lo")
	for i := range count {
		to := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 32)
		require.NoError(t, ns.RouteAdd(&netlink.Route{LinkIndex: 1, Dst: netipx.PrefixIPNet(to), Table: 77}))
	}
	lister := listerOf(ns)
	for _, limit := range []int{10, count} {
		routes, err := lister.list(routeFilter{family: netlink.FAMILY_V4, table: 77, limit: limit})
		require.NoError(t, err)
		require.Len(t, routes, limit)
		require.Equal(t, limit < count, lister.conn == nil, "the rest of a dump is not read")
	}
}
