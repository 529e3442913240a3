// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podtest

import (
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// WithAddresses returns the configuration of net1 with an address of each family, and with policy routing or
// without.
func WithAddresses(policy bool, routes ...types.Route) types.DeviceConfig {
	return types.DeviceConfig{PodIfName: "net1", Network: "storage", Joined: &types.Network{
		Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24"), netip.MustParsePrefix("2001:db8::10/64")},
		Routes:    routes, PolicyRouting: policy,
	}}
}

// Route returns a route through a next hop.
func Route(to, via string, metric int) types.Route {
	return types.Route{To: netip.MustParsePrefix(to), Via: netip.MustParseAddr(via), Metric: metric}
}

// Family has the addresses of one IP family. The pod's LAN addresses are those of [WithAddresses].
type Family struct{ Node, Neighbor, PodLAN, PodEth0 string }

// LAN4 and LAN6 are the addresses of [ConnectLAN].
var (
	LAN4 = Family{"192.0.2.2", "192.0.2.1", "192.0.2.10", "10.244.1.5"}
	LAN6 = Family{"2001:db8::2", "2001:db8::1", "2001:db8::10", "fd00:1::5"}
)

// ConnectLAN gives the host a NIC named nic, and returns another host on its LAN, whose interface is named lan. It sets
// up the pod's eth0 as Cilium and Calico do: eth0 has single addresses and link-local gateways, and the node drops what
// arrives from it with another source address.
func ConnectLAN(host, pod *NS) (neighbor *NS) {
	neighbor = NewNS(host.TB)
	for _, ns := range []*NS{host, pod, neighbor} {
		ns.SetSysctl("ipv6/conf/default/accept_dad", "0")
	}
	pod.SetSysctl("ipv4/conf/all/rp_filter", "1")
	host.IP("link add name nic up type veth peer name lan netns "+neighbor.Path,
		"link add name lxc up type veth peer name eth0 netns "+pod.Path,
		"address add 192.0.2.2/24 dev nic", "address add 2001:db8::2/64 dev nic",
		"address add 169.254.1.1/32 dev lxc scope link", "address add fe80::1/64 dev lxc",
		"route add 10.244.1.5 dev lxc", "route add fd00:1::5 dev lxc")
	neighbor.IP("link set lan up", "address add 192.0.2.1/24 dev lan", "address add 2001:db8::1/64 dev lan")
	pod.IP("link set eth0 up", "address add 10.244.1.5/32 dev eth0", "address add fd00:1::5/128 dev eth0",
		"route add 169.254.1.1 dev eth0", "route add default via 169.254.1.1 mtu 1450",
		"route add ::/0 via fe80::1 dev eth0 mtu 1450")
	addRule := func(family, priority int, action uint8, iif, from string) {
		rule := netlink.NewRule()
		rule.Family = family
		rule.Priority = priority
		rule.Type = action
		rule.IifName = iif
		_, rule.Src, _ = net.ParseCIDR(from)
		if action == unix.FR_ACT_TO_TBL {
			rule.Table = unix.RT_TABLE_LOCAL
		}
		require.NoError(host.TB, host.RuleAdd(rule))
	}
	for family, sources := range map[int][]string{
		netlink.FAMILY_V4: {"10.244.1.5/32"}, netlink.FAMILY_V6: {"fd00:1::5/128", "fe80::/10"},
	} {
		for _, from := range sources {
			addRule(family, 1, unix.FR_ACT_TO_TBL, "lxc", from)
		}
		addRule(family, 2, unix.FR_ACT_BLACKHOLE, "lxc", "")
		addRule(family, 3, unix.FR_ACT_TO_TBL, "", "")
		local := netlink.NewRule()
		local.Family = family
		local.Priority = 0
		local.Table = unix.RT_TABLE_LOCAL
		require.NoError(host.TB, host.RuleDel(local))
	}
	return neighbor
}

// AddOrSkip adds a link, and skips the test if the kernel lacks its kind.
func (ns *NS) AddOrSkip(link netlink.Link) {
	err := ns.LinkAdd(link)
	if errors.Is(err, unix.EOPNOTSUPP) {
		ns.TB.Skipf("the kernel has no %s", link.Type())
	}
	require.NoError(ns.TB, err)
}

// AddSubinterface adds a subinterface to the NIC of [ConnectLAN]. kind is macvlan, ipvlan, or vepa for a macvlan in
// that mode. The alias identifies the link.
func (ns *NS) AddSubinterface(kind, alias string) FakeDevice {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "sub"
	attrs.ParentIndex = ns.Link("nic").Attrs().Index
	ns.AddOrSkip(map[string]netlink.Link{
		"macvlan": &netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_BRIDGE},
		"ipvlan":  &netlink.IPVlan{LinkAttrs: attrs, Mode: netlink.IPVLAN_MODE_L2},
		"vepa":    &netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_VEPA},
	}[kind])
	link := ns.Link("sub")
	require.NoError(ns.TB, ns.LinkSetAlias(link, alias))
	return FakeDevice{
		Name: "sub", ID: nic.Identity{Kind: link.Type(), Index: link.Attrs().Index, Alias: alias},
		Host: nic.State{Name: "sub"},
	}
}

// Connect opens a TCP connection to an address of the server, and returns the source address that the server sees. from
// may be empty.
func Connect(client *NS, from string, server *NS, to string) string {
	tb := client.TB
	tb.Helper()
	listener, err := testenv.InNetNS(server.Path, func() (net.Listener, error) {
		return net.Listen("tcp", net.JoinHostPort(to, "0"))
	})
	require.NoError(tb, err)
	defer listener.Close()
	dialer := net.Dialer{Timeout: 30 * time.Second, LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	conn, err := testenv.InNetNS(client.Path, func() (net.Conn, error) {
		return dialer.Dial("tcp", listener.Addr().String())
	})
	require.NoError(tb, err, "%s", client.IP("rule", "route show table all"))
	defer conn.Close()
	accepted, err := listener.Accept()
	require.NoError(tb, err)
	defer accepted.Close()
	return accepted.RemoteAddr().(*net.TCPAddr).IP.String()
}
