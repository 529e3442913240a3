// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnet

import (
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// inNewNetNS runs the rest of the test in a network namespace of its own.
func inNewNetNS(t testing.TB) {
	t.Helper()
	testenv.Privileged(t)
	// The thread is never unlocked, so that nothing else runs in the namespace.
	runtime.LockOSThread()
	ns, err := netns.New()
	require.NoError(t, err)
	t.Cleanup(func() { ns.Close() })
}

func addVeth(t testing.TB, name string) int {
	t.Helper()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	require.NoError(t, netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: name + "p"}))
	link, err := netlink.LinkByName(name)
	require.NoError(t, err)
	require.NoError(t, netlink.LinkSetUp(link))
	peer, err := netlink.LinkByName(name + "p")
	require.NoError(t, err)
	require.NoError(t, netlink.LinkSetUp(peer))
	return link.Attrs().Index
}

func addAddr(t *testing.T, index int, cidr string) {
	t.Helper()
	addr, err := netlink.ParseAddr(cidr)
	require.NoError(t, err)
	addr.Flags = 0x02 // IFA_F_NODAD: usable at once
	require.NoError(t, netlink.AddrAdd(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: index}}, addr))
}

func TestKernel(t *testing.T) {
	inNewNetNS(t)
	conn, err := rtlink.DialPath(slog.New(slog.DiscardHandler), "")
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	reason := func(index int) string {
		view, err := Scan(Kernel{conn}, []netip.Addr{netip.MustParseAddr("192.0.2.77")})
		require.NoError(t, err)
		return view.Reason(index)
	}
	plain := addVeth(t, "plain")
	port := addVeth(t, "port")
	uplink := addVeth(t, "up4")
	uplink6 := addVeth(t, "up6")
	multi := addVeth(t, "multi")
	node := addVeth(t, "node")
	for _, index := range []int{plain, port, uplink, uplink6, multi, node} {
		require.Empty(t, reason(index), "nothing is configured yet")
	}

	attrs := netlink.NewLinkAttrs()
	attrs.Name = "br0"
	bridge := &netlink.Bridge{LinkAttrs: attrs}
	require.NoError(t, netlink.LinkAdd(bridge))
	require.NoError(t,
		netlink.LinkSetMasterByIndex(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: port}}, bridge.Index))
	require.Equal(t, "has the upper device br0", reason(port))

	addAddr(t, uplink, "198.51.100.1/24")
	addAddr(t, multi, "203.0.113.1/24")
	addAddr(t, plain, "203.0.112.1/24")
	require.Empty(t, reason(plain), "an address other than the node's is irrelevant")
	addAddr(t, node, "192.0.2.77/24")
	require.Equal(t, "has the node's address 192.0.2.77", reason(node))

	require.NoError(t, netlink.RouteAdd(&netlink.Route{LinkIndex: uplink, Gw: net.ParseIP("198.51.100.254")}))
	require.Equal(t, "carries a default route", reason(uplink))
	_, tenNet, err := net.ParseCIDR("10.0.0.0/8")
	require.NoError(t, err)
	require.NoError(t, netlink.RouteAdd(&netlink.Route{LinkIndex: plain, Dst: tenNet}))
	require.Empty(t, reason(plain), "a route other than a default route is irrelevant")

	// Add a multipath default route in a policy table.
	_, any4, err := net.ParseCIDR("0.0.0.0/0")
	require.NoError(t, err)
	require.NoError(t, netlink.RouteAdd(&netlink.Route{Dst: any4, Table: 100, MultiPath: []*netlink.NexthopInfo{
		{LinkIndex: uplink, Gw: net.ParseIP("198.51.100.253")},
		{LinkIndex: multi, Gw: net.ParseIP("203.0.113.254")},
	}}))
	require.Equal(t, "carries a default route", reason(multi))
	view, err := Scan(Kernel{conn}, nil)
	require.NoError(t, err)
	require.Empty(t, view.Need(multi), "the route is in a policy table")
	require.Equal(t, "carries a default route", view.Need(uplink), "the link has a default route in the main table too")

	addAddr(t, uplink6, "2001:db8::2/64")
	_, any6, err := net.ParseCIDR("::/0")
	require.NoError(t, err)
	require.NoError(t, netlink.RouteAdd(&netlink.Route{LinkIndex: uplink6, Dst: any6, Gw: net.ParseIP("2001:db8::1")}))
	require.Equal(t, "carries a default route", reason(uplink6))
}

func TestStacked(t *testing.T) {
	for name, tc := range map[string]struct {
		kind        string
		lower, want int
		elsewhere   bool
	}{
		"vlan":                            {kind: "vlan", lower: 2, want: 2},
		"macvlan":                         {kind: "macvlan", lower: 2, want: 2},
		"lower link in another namespace": {kind: "macvlan", lower: 2, elsewhere: true},
		"veth's peer":                     {kind: "veth", lower: 2},
		"netkit's peer":                   {kind: "netkit", lower: 2},
		"no lower link":                   {kind: "dummy"},
		"lower link is the link itself":   {kind: "dummy", lower: 5},
	} {
		header := nl.NewIfInfomsg(unix.AF_UNSPEC)
		header.Index = 5
		info := nl.NewRtAttr(unix.IFLA_LINKINFO|unix.NLA_F_NESTED, nil)
		info.AddRtAttr(unix.IFLA_INFO_KIND, nl.ZeroTerminated(tc.kind))
		msg := slices.Concat(header.Serialize(), nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated("net1")).Serialize(),
			nl.NewRtAttr(unix.IFLA_MASTER, nl.Uint32Attr(7)).Serialize(), info.Serialize())
		if tc.elsewhere {
			msg = append(msg, nl.NewRtAttr(unix.IFLA_LINK_NETNSID, nl.Uint32Attr(0)).Serialize()...)
		}
		if tc.lower != 0 {
			msg = append(msg, nl.NewRtAttr(unix.IFLA_LINK, nl.Uint32Attr(uint32(tc.lower))).Serialize()...)
		}
		link, err := linkOf(msg)
		require.NoError(t, err, name)
		require.Equal(t, Link{Index: 5, Name: "net1", Master: 7, Lower: tc.want}, link, name)
		for cut := range msg {
			_, err := linkOf(msg[:cut])
			require.Equal(t, cut < unix.SizeofIfInfomsg, err != nil, "%s cut off after %d bytes", name, cut)
		}
	}
}
