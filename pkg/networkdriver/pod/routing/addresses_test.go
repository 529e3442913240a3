// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

func givenRules(ns *podtest.NS) []string {
	ns.TB.Helper()
	var found []string
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		rules, err := ns.RuleList(family)
		require.NoError(ns.TB, err)
		for _, r := range routing.OwnRules(rules) {
			if !slices.Contains(routing.DerivedStages, r.Stage()) && r.Stage() != routing.ClusterStage {
				found = append(found, cmp.Or(r.OifName, r.Src.String()))
			}
		}
	}
	return found
}

// An attached link gets its network's routes and addresses, which are usable at once. Router advertisements cannot add
// further routes.
func TestAddresses(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	require.NoError(t, f.host.LinkSetUp(f.host.Link(dev.Peer)))
	config := podtest.WithAddresses(false, podtest.Route("10.0.0.0/8", "192.0.2.1", 7),
		podtest.Route("0.0.0.0/0", "192.0.2.2", 0), podtest.Route("2001:db8:1::/48", "2001:db8::1", 0))
	att, err := f.Attach(f.ctx, f.pod.Path, dev, config)
	require.NoError(t, err)
	require.Equal(t, []string{"192.0.2.10/24", "2001:db8::10/64"}, att.IPs)
	link := f.pod.Link("net1")
	require.NotZero(t, link.Attrs().RawFlags&unix.IFF_UP)
	addrs, err := f.pod.AddrList(link, netlink.FAMILY_V6)
	require.NoError(t, err)
	for _, a := range addrs {
		if a.Scope == unix.RT_SCOPE_UNIVERSE {
			require.Zero(t, a.Flags&unix.IFA_F_TENTATIVE)
		}
	}
	index := link.Attrs().Index
	want := []string{"0.0.0.0/0 via 192.0.2.2", "10.0.0.0/8 via 192.0.2.1", "192.0.2.0/24", "2001:db8:1::/48 via 2001:db8::1", "2001:db8::/64"}
	require.Equal(t, want, f.pod.RoutesOf(index, unix.RT_TABLE_MAIN))
	require.Equal(t, "0", f.pod.Sysctl("ipv6/conf/net1/accept_ra"))

	// After an interrupted attach, the next attach adds only what is missing.
	require.NoError(t, f.pod.AddrDel(link, &netlink.Addr{IPNet: netipx.PrefixIPNet(config.Joined.Addresses[0])}))
	again, err := f.Attach(f.ctx, f.pod.Path, dev, config)
	require.NoError(t, err)
	require.ElementsMatch(t, att.IPs, again.IPs)
	require.Equal(t, want, f.pod.RoutesOf(index, unix.RT_TABLE_MAIN))

	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	f.host.RequireRestored(dev)
	addrs, err = f.host.AddrList(f.host.Link("v0"), netlink.FAMILY_V4)
	require.NoError(t, err)
	require.Empty(t, addrs, "no address of the pod returns to the host")
}

// With two links in one subnet, traffic from an address leaves through the link that has the address.
func TestPolicyRouting(t *testing.T) {
	f := setup(t)
	one, two := f.host.AddLink("v0"), f.host.AddLink("v1")
	for _, d := range []podtest.FakeDevice{one, two} {
		require.NoError(t, f.host.LinkSetUp(f.host.Link(d.Peer)))
	}
	first := podtest.WithAddresses(true, podtest.Route("0.0.0.0/0", "192.0.2.1", 0))
	second := podtest.WithAddresses(true, podtest.Route("0.0.0.0/0", "192.0.2.1", 0))
	second.PodIfName = "net2"
	second.Joined.Addresses = []netip.Prefix{netip.MustParsePrefix("192.0.2.11/24"), netip.MustParsePrefix("2001:db8::11/64")}
	_, err := f.Attach(f.ctx, f.pod.Path, one, first)
	require.NoError(t, err)
	_, err = f.Attach(f.ctx, f.pod.Path, two, second)
	require.NoError(t, err, "the other link's route is in another table")
	for name, from := range map[string]string{"net1": "192.0.2.10", "net2": "192.0.2.11"} {
		index := f.pod.Link(name).Attrs().Index
		for _, to := range []string{"192.0.2.99", "203.0.113.9"} {
			found, err := f.pod.RouteGetWithOptions(net.ParseIP(to), &netlink.RouteGetOptions{SrcAddr: net.ParseIP(from)})
			require.NoError(t, err)
			require.Equal(t, index, found[0].LinkIndex, "from %s to %s", from, to)
		}
		bound, err := f.pod.RouteGetWithOptions(net.ParseIP("203.0.113.9"), &netlink.RouteGetOptions{OifIndex: index})
		require.NoError(t, err)
		require.Equal(t, "192.0.2.1", bound[0].Gw.String(), "a socket that is bound to %s uses its router", name)
		require.Contains(t, f.pod.RoutesOf(index, routing.FirstTable+index), "0.0.0.0/0 via 192.0.2.1")
	}
	require.Len(t, givenRules(f.pod), 8)

	require.NoError(t, f.Detach(f.ctx, f.pod.Path, one))
	require.NoError(t, f.RemoveRules(f.pod.Path, one, first))
	require.ElementsMatch(t, []string{"192.0.2.11/32", "net2", "net2",
		"2001:db8::11/128"}, givenRules(f.pod), "the other link's rules stay")
	for _, path := range []string{"", f.pod.Path, "/no/such/path"} {
		require.NoError(t, f.RemoveRules(path, one, first))
		require.NoError(t, f.RemoveRules(path, one, types.DeviceConfig{}))
	}
}

// If part of the configuration fails, the link returns to the host and no rule is left behind.
func TestAddressesFail(t *testing.T) {
	for name, tt := range map[string]struct {
		config   types.DeviceConfig
		err      string
		conflict bool // the pod or its claim is the cause
	}{
		"route already exists": {
			podtest.WithAddresses(false, podtest.Route("10.0.0.0/8", "192.0.2.1", 0)),
			"route to 10.0.0.0/8: the pod has one already", true,
		},
		"default route already exists": {
			podtest.WithAddresses(false, podtest.Route("0.0.0.0/0", "192.0.2.1", 0)),
			"write preferred: true to use this route instead", true,
		},
		"the kernel refuses the next hop": {
			podtest.WithAddresses(true, podtest.Route("fd00::/8", "2001:db8::10", 0)),
			"add route to fd00::/8 via 2001:db8::10: ", true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			dev := f.host.AddLink("v0")
			other := f.pod.AddLink("eth0")
			require.NoError(t, f.pod.LinkSetUp(f.pod.Link("eth0")))
			require.NoError(t, f.pod.RouteAdd(&netlink.Route{LinkIndex: other.ID.Index, Scope: netlink.SCOPE_LINK,
				Dst: netipx.PrefixIPNet(netip.MustParsePrefix("10.0.0.0/8"))}))
			require.NoError(t, f.pod.RouteAdd(&netlink.Route{LinkIndex: other.ID.Index, Scope: netlink.SCOPE_LINK,
				Dst: netipx.PrefixIPNet(netip.MustParsePrefix("0.0.0.0/0"))}))
			_, err := f.Attach(f.ctx, f.pod.Path, dev, tt.config)
			require.ErrorContains(t, err, tt.err)
			require.Equal(t, tt.conflict, errors.Is(err, routing.ErrPodConflict), "%v", err)
			f.host.RequireRestored(dev)
			require.Equal(t, []string{"eth0"}, f.pod.Names())
			require.Empty(t, givenRules(f.pod))
		})
	}
}

// If the pod cannot have IPv6 addresses, the link returns to the host and no rule is left behind.
func TestAddressesWithoutIPv6(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	config := podtest.WithAddresses(true)
	config.InterfaceSysctlIPv6 = map[string]string{"disable_ipv6": "1"}
	_, err := f.Attach(f.ctx, f.pod.Path, dev, config)
	require.ErrorContains(t, err, "add address 2001:db8::10/64: ")
	f.host.RequireRestored(dev)
	require.Empty(t, f.pod.Names())
	require.Empty(t, givenRules(f.pod))
}

// A link gets the claim's inline IP configuration. If part of it fails, all of it is undone.
func TestInlineAddresses(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	require.NoError(t, f.host.LinkSetUp(f.host.Link(dev.Peer)))
	config, err := types.ParseDeviceConfig([]byte(`{"podIfName": "net1", "addresses": ["192.0.2.10/24", "192.0.2.11/24", "2001:db8::10/64"], "routes": [
		{"to": "10.0.0.0/8", "via": "192.0.2.1", "metric": 7}, {"to": "2001:db8:1::/48", "via": "fe80::1"}]}`))
	require.NoError(t, err)
	require.NoError(t, config.Check())
	att, err := f.Attach(f.ctx, f.pod.Path, dev, config)
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"192.0.2.10/24", "192.0.2.11/24", "2001:db8::10/64"}, att.IPs)
	index := f.pod.Link("net1").Attrs().Index
	want := []string{"10.0.0.0/8 via 192.0.2.1", "192.0.2.0/24", "2001:db8:1::/48 via fe80::1", "2001:db8::/64"}
	require.Equal(t, want, f.pod.RoutesOf(index, unix.RT_TABLE_MAIN))
	require.Equal(t, "0", f.pod.Sysctl("ipv6/conf/net1/accept_ra"), "no router on the L2 segment may add routes")
	require.NoError(t,
		f.pod.AddrDel(f.pod.Link("net1"), &netlink.Addr{IPNet: netipx.PrefixIPNet(config.Addresses[2].Prefix())}))
	again, err := f.Attach(f.ctx, f.pod.Path, dev, config)
	require.NoError(t, err)
	require.ElementsMatch(t, att.IPs, again.IPs, "the attach adds what an interrupted attach left out")
	require.Equal(t, want, f.pod.RoutesOf(index, unix.RT_TABLE_MAIN))

	second := f.host.AddLink("v1")
	require.NoError(t, f.host.LinkSetUp(f.host.Link(second.Peer)))
	config.PodIfName = "net2"
	config.Addresses = config.Addresses[1:2]
	_, err = f.Attach(f.ctx, f.pod.Path, second, config)
	require.ErrorContains(t, err, "route to 10.0.0.0/8: the pod has one already")
	f.host.RequireRestored(second)
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	f.host.RequireRestored(dev)
}

// A link that entered the pod without its addresses, as it does for address steps, must not mistake eth0's route for
// its own.
func TestRouteConflictAfterAddressSteps(t *testing.T) {
	f := setup(t)
	f.pod.AddPrimary()
	dev := f.host.AddLink("v0")
	_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	_, err = f.Attach(f.ctx, f.pod.Path, dev, podtest.WithAddresses(false, podtest.Route("0.0.0.0/0", "192.0.2.1", 0)))
	require.ErrorIs(t, err, routing.ErrPodConflict)
}
