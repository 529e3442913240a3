// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/policyroute"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// own adds addresses and routes to a link on the host, and returns the device with them as the kernel reports them.
func (f *fixture) own(dev podtest.FakeDevice, addrs []string, routes ...netlink.Route) podtest.Addressed {
	f.host.TB.Helper()
	link := f.host.Link(dev.Name)
	require.NoError(f.host.TB, f.host.LinkSetUp(link))
	require.NoError(f.host.TB, f.host.LinkSetUp(f.host.Link(dev.Peer)))
	for _, text := range addrs {
		addr, err := netlink.ParseAddr(text)
		require.NoError(f.host.TB, err)
		addr.Flags = unix.IFA_F_NODAD
		require.NoError(f.host.TB, f.host.AddrAdd(link, addr))
	}
	for _, r := range routes {
		r.LinkIndex = link.Attrs().Index
		require.NoError(f.host.TB, f.host.RouteAdd(&r))
	}
	return podtest.Addressed{FakeDevice: f.host.Prepared(dev, dev.Name), Own: f.addressing(dev.Name)}
}

func (f *fixture) addressing(name string) nic.Addressing {
	f.host.TB.Helper()
	host, err := nic.Open(slog.New(slog.DiscardHandler), f.host.Path, "")
	require.NoError(f.host.TB, err)
	defer host.Close()
	own, err := host.Addressing(f.host.Link(name).Attrs().Index)
	require.NoError(f.host.TB, err)
	return own
}

// viaOf returns the routes of a table that have a next hop.
func viaOf(ns *podtest.NS, index, table int) []string {
	ns.TB.Helper()
	return slices.DeleteFunc(ns.RoutesOf(index, table), func(r string) bool { return !strings.Contains(r, " via ") })
}

func hostRoute(to, via string, table int) netlink.Route {
	r := podtest.Route(to, via, 0)
	return netlink.Route{Dst: netipx.PrefixIPNet(r.To), Gw: r.Via.AsSlice(), Table: table}
}

// A fabric NIC keeps its host addresses and routes in the pod. Routes of the main table stay in the main table. Policy
// routes and derived routes go into the link's own table.
func TestKeepAddresses(t *testing.T) {
	f := setup(t)
	dev := f.own(f.host.AddLink("v0"), []string{"10.1.2.5/31", "2001:db8::5/64"},
		hostRoute("192.0.2.0/24", "10.1.2.4", 0), hostRoute("0.0.0.0/0", "10.1.2.4", 101))
	config := types.DeviceConfig{
		PodIfName: "net1", KeepAddresses: true, Network: "rail",
		Joined: &types.Network{Derive: &policyroute.Config{DstPrefixLen: 16}},
	}
	for range 2 { // the second time, the link is already in the pod
		att, err := f.Attach(f.ctx, f.pod.Path, dev, config)
		require.NoError(t, err)
		require.ElementsMatch(t, []string{"10.1.2.5/31", "2001:db8::5/64"}, att.IPs)
		require.Equal(t, []string{"192.0.2.0/24 via 10.1.2.4"}, viaOf(f.pod, att.IfIndex, unix.RT_TABLE_MAIN))
		require.Equal(t, []string{"0.0.0.0/0 via 10.1.2.4",
			"10.1.0.0/16 via 10.1.2.4"}, viaOf(f.pod, att.IfIndex, routing.FirstTable+att.IfIndex))
		require.Equal(t, []string{"10.1.2.5/32", config.PodIfName, "2001:db8::5/128", config.PodIfName},
			givenRules(f.pod))
	}
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	require.NoError(t, f.RemoveRules(f.pod.Path, dev, config))
	require.Empty(t, givenRules(f.pod))
	require.Empty(t, f.addressing("v0").Routes, "the kernel drops routes on a move")

	// Without keepAddresses, the pod gets none of the host's addresses and routes.
	att, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	require.Empty(t, att.IPs)
	require.Empty(t, viaOf(f.pod, att.IfIndex, unix.RT_TABLE_MAIN))
}

// If the pod has the same route through another interface, that route stays and the attach fails.
func TestKeepAddressesFails(t *testing.T) {
	f := setup(t)
	dev := f.own(f.host.AddLink("v0"), []string{"10.1.2.5/31"}, hostRoute("192.0.2.0/24", "10.1.2.4", 0),
		hostRoute("0.0.0.0/0", "10.1.2.4", 101))
	f.pod.AddLink("eth0")
	eth0 := f.pod.Link("eth0")
	require.NoError(t, f.pod.LinkSetUp(eth0))
	require.NoError(t,
		f.pod.RouteAdd(&netlink.Route{LinkIndex: eth0.Attrs().Index,
			Dst: netipx.PrefixIPNet(netip.MustParsePrefix("192.0.2.0/24"))}))
	_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1", KeepAddresses: true})
	require.ErrorContains(t, err,
		"add route to 192.0.2.0/24 via 10.1.2.4: another route to 192.0.2.0/24 already exists")
	require.ErrorIs(t, err, routing.ErrPodConflict)
	f.host.RequireRestored(dev.FakeDevice)
	require.Empty(t, givenRules(f.pod))
}
