// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnet

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// lanFamily has the addresses of one IP family. The pod's LAN addresses are those of [withAddresses].
type lanFamily struct{ node, neighbor, podLAN, podEth0 string }

var (
	lan4 = lanFamily{"192.0.2.2", "192.0.2.1", "192.0.2.10", "10.244.1.5"}
	lan6 = lanFamily{"2001:db8::2", "2001:db8::1", "2001:db8::10", "fd00:1::5"}
)

// lanFixture is a node with one NIC, another host on its LAN, and a pod.
type lanFixture struct {
	*fixture
	tb       testing.TB
	neighbor *testNS
	// dev is the pod's subinterface, and attached is the result of its attach.
	dev      fakeDevice
	attached *types.Attachment
	survey   *Survey
}

// setupLAN sets eth0 up as Cilium and Calico do: it has single addresses and link-local gateways, and the node drops
// what arrives from it with another source address.
func setupLAN(tb testing.TB) *lanFixture {
	f := &lanFixture{fixture: setup(tb), tb: tb, neighbor: newNS(tb), survey: &Survey{}}
	tb.Cleanup(f.survey.Listen(f.Mover))
	for _, ns := range []*testNS{f.host, f.pod, f.neighbor} {
		ns.setSysctl("ipv6/conf/default/accept_dad", "0")
	}
	f.pod.setSysctl("ipv4/conf/all/rp_filter", "1")
	f.host.ip("link add name nic up type veth peer name lan netns "+f.neighbor.path,
		"link add name lxc up type veth peer name eth0 netns "+f.pod.path,
		"address add 192.0.2.2/24 dev nic", "address add 2001:db8::2/64 dev nic",
		"address add 169.254.1.1/32 dev lxc scope link", "address add fe80::1/64 dev lxc",
		"route add 10.244.1.5 dev lxc", "route add fd00:1::5 dev lxc")
	f.neighbor.ip("link set lan up", "address add 192.0.2.1/24 dev lan", "address add 2001:db8::1/64 dev lan")
	f.pod.ip("link set eth0 up", "address add 10.244.1.5/32 dev eth0", "address add fd00:1::5/128 dev eth0",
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
		require.NoError(tb, f.host.RuleAdd(rule))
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
		require.NoError(tb, f.host.RuleDel(local))
	}
	return f
}

func (ns *testNS) ip(commands ...string) string {
	ns.tb.Helper()
	return testenv.IP(ns.tb, ns.path, commands...)
}

// requireKind skips the test if the kernel lacks a kind of link.
func (f *lanFixture) requireKind(link netlink.Link) {
	err := f.host.LinkAdd(link)
	if errors.Is(err, unix.EOPNOTSUPP) {
		f.tb.Skipf("the kernel has no %s", link.Type())
	}
	require.NoError(f.tb, err)
}

// attach gives the pod a subinterface of the node's NIC.
func (f *lanFixture) attach(kind string, config types.DeviceConfig) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "sub"
	attrs.ParentIndex = f.host.link("nic").Attrs().Index
	f.requireKind(map[string]netlink.Link{
		"macvlan": &netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_BRIDGE},
		"ipvlan":  &netlink.IPVlan{LinkAttrs: attrs, Mode: netlink.IPVLAN_MODE_L2},
		"vepa":    &netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_VEPA},
	}[kind])
	link := f.host.link("sub")
	require.NoError(f.tb, f.host.LinkSetAlias(link, config.PodIfName))
	f.dev = fakeDevice{
		name: "sub", id: nic.Identity{Kind: link.Type(), Index: link.Attrs().Index, Alias: config.PodIfName},
		host: nic.State{Name: "sub"},
	}
	var err error
	f.attached, err = f.Attach(f.ctx, f.pod.path, f.dev, config)
	require.NoError(f.tb, err)
}

// connect opens a TCP connection to an address of the server, and returns the source address that the server sees. from
// may be empty.
func connect(client *testNS, from string, server *testNS, to string) string {
	tb := client.tb
	tb.Helper()
	listener, err := testenv.InNetNS(server.path, func() (net.Listener, error) {
		return net.Listen("tcp", net.JoinHostPort(to, "0"))
	})
	require.NoError(tb, err)
	defer listener.Close()
	dialer := net.Dialer{Timeout: 30 * time.Second, LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	conn, err := testenv.InNetNS(client.path, func() (net.Conn, error) {
		return dialer.Dial("tcp", listener.Addr().String())
	})
	require.NoError(tb, err, "%s", client.ip("rule", "route show table all"))
	defer conn.Close()
	accepted, err := listener.Accept()
	require.NoError(tb, err)
	defer accepted.Close()
	return accepted.RemoteAddr().(*net.TCPAddr).IP.String()
}

func (f *lanFixture) requireKeepsNode(families ...lanFamily) {
	f.tb.Helper()
	for _, a := range families {
		require.Equal(f.tb, a.podEth0, connect(f.pod, "", f.host, a.node))
		require.Equal(f.tb, a.node, connect(f.host, a.node, f.pod, a.podEth0))
		require.Contains(f.tb, f.pod.ip("route get "+a.node), "mtu 1450")
		require.Equal(f.tb, "net1", f.pod.interfaceFor(a.node, a.podLAN), "a switch with hairpin forwarding delivers this")
		require.Equal(f.tb, a.podLAN, connect(f.pod, a.podLAN, f.neighbor, a.neighbor))
	}
	require.Equal(f.tb, Finding{InPod: true}, f.examine())
}

func (f *lanFixture) examine() Finding {
	return f.survey.Examine(f.Mover, []Subject{{Prepared: types.Prepared{Device: f.dev, Attachment: f.attached}}})[0]
}

// repair does what the periodic scan does, and requires that it finds drift.
func (f *lanFixture) repair() {
	f.tb.Helper()
	require.Error(f.tb, f.examine().Drift)
	drift, found := errors.AsType[device.RepairableDrift](f.Mover.RouteDrift(f.dev, f.attached))
	require.True(f.tb, found)
	require.NoError(f.tb, drift.Repair(f.ctx))
	require.NoError(f.tb, f.examine().Drift)
}

// nodeRoutes lists the pod's rules and routes that lead to its node.
func (f *lanFixture) nodeRoutes() (found []string) {
	rules, err := f.pod.RuleList(netlink.FAMILY_ALL)
	require.NoError(f.tb, err)
	for _, r := range ownRules(rules) {
		if r.stage == exemptStage {
			found = append(found, fmt.Sprint("rule from ", r.Src.IP))
		}
	}
	routes, err := f.pod.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Protocol: nodeProtocol},
		netlink.RT_FILTER_TABLE|netlink.RT_FILTER_PROTOCOL)
	require.NoError(f.tb, err)
	for _, r := range routes {
		found = append(found, fmt.Sprint("route to ", r.Dst.IP))
	}
	return found
}

// The other tests would pass with a wrong source address if the node did not check it.
func TestLANFixtureChecksSources(t *testing.T) {
	f := setupLAN(t)
	f.attach("macvlan", withAddresses(false))
	for _, a := range []lanFamily{lan4, lan6} {
		server, err := testenv.InNetNS(f.host.path, func() (net.PacketConn, error) {
			return net.ListenPacket("udp", net.JoinHostPort(a.node, "0"))
		})
		require.NoError(t, err)
		defer server.Close()
		connect(f.pod, "", f.host, a.node) // resolves the gateway
		for _, from := range []string{a.podLAN, a.podEth0} {
			dialer := net.Dialer{
				LocalAddr: &net.UDPAddr{IP: net.ParseIP(from)},
				Control: func(_, _ string, raw syscall.RawConn) (err error) {
					return errors.Join(raw.Control(func(fd uintptr) { err = unix.BindToDevice(int(fd), "eth0") }), err)
				},
			}
			conn, err := testenv.InNetNS(f.pod.path, func() (net.Conn, error) {
				return dialer.Dial("udp", server.LocalAddr().String())
			})
			require.NoError(t, err)
			_, err = conn.Write([]byte("x"))
			require.NoError(t, errors.Join(err, conn.Close()))
		}
		require.NoError(t, server.SetDeadline(time.Now().Add(30*time.Second)))
		_, sender, err := server.ReadFrom(make([]byte, 1))
		require.NoError(t, err)
		require.Equal(t, a.podEth0, sender.(*net.UDPAddr).IP.String())
	}
}

func TestPodKeepsItsNode(t *testing.T) {
	converted := func(config types.DeviceConfig, cni types.CNIConfig) types.DeviceConfig {
		config.CNI = &cni
		cni.Plugin = "macvlan"
		return config
	}
	defaults := withAddresses(false, route("0.0.0.0/0", lan4.neighbor, 0), route("::/0", lan6.neighbor, 0))
	for name, c := range map[string]struct {
		kind   string
		config types.DeviceConfig
	}{
		"macvlan":                        {"macvlan", withAddresses(false)},
		"ipvlan":                         {"ipvlan", withAddresses(false)},
		"vepa":                           {"vepa", withAddresses(false)},
		"policy routing":                 {"macvlan", withAddresses(true)},
		"preferred route":                {"macvlan", preferred(false)},
		"converted":                      {"macvlan", converted(withAddresses(false), types.CNIConfig{})},
		"converted with a default route": {"macvlan", converted(defaults, types.CNIConfig{})},
		"converted with sbr": {
			"macvlan", converted(defaults, types.CNIConfig{SourceRouting: &types.SourceRouting{KeepSubnetRoutes: true}}),
		},
		"default-route of Multus": {"macvlan", converted(preferred(false), types.CNIConfig{ReplaceDefaultRoutes: true})},
	} {
		t.Run(name, func(t *testing.T) {
			f := setupLAN(t)
			f.cfg.ClusterCIDRs = &netipx.IPSet{}
			f.attach(c.kind, c.config)
			f.requireKeepsNode(lan4, lan6)
			require.Equal(t, lan4.podLAN, connect(f.pod, "", f.neighbor, lan4.neighbor))

			require.NoError(t, f.Detach(f.ctx, f.pod.path, f.dev))
			require.NoError(t, f.RemoveRules(f.pod.path, f.dev, c.config))
			require.Empty(t, f.nodeRoutes())
		})
	}
}

// A switch with hairpin forwarding also connects the node with the LAN address of a pod in the mode vepa.
func TestVEPAWithHairpin(t *testing.T) {
	f := setupLAN(t)
	f.neighbor.ip("link add switch up type bridge mcast_snooping 0", "link set lan master switch",
		"link set lan type bridge_slave hairpin on")
	f.attach("vepa", withAddresses(false))
	require.Equal(t, lan4.node, connect(f.host, "", f.pod, lan4.podLAN))
	require.Equal(t, lan4.podLAN, connect(f.pod, lan4.podLAN, f.host, lan4.node))
	require.Equal(t, lan4.podEth0, connect(f.pod, "", f.host, lan4.node))
}

func TestPodWithLeaseKeepsItsNode(t *testing.T) {
	f := setupLAN(t)
	config := types.DeviceConfig{PodIfName: "net1", Network: "lan", Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{}}}
	f.attach("macvlan", config)
	require.Empty(t, f.nodeRoutes())
	a := lan4
	for _, a.podLAN = range []string{"192.0.2.50", "192.0.2.51"} {
		lease := &types.Lease{Address: netip.MustParsePrefix(a.podLAN + "/24"), Expires: time.Now().Add(time.Hour)}
		require.NoError(t, f.ApplyLease(f.attached, config.WithLease(lease)))
		f.requireKeepsNode(a)
		require.NoError(t, f.RemoveAddress(f.attached, lease.Address))
	}
}

func TestPodFollowsItsNodesAddresses(t *testing.T) {
	f := setupLAN(t)
	f.attach("macvlan", withAddresses(false))
	moved4 := lan4
	moved6 := lan6
	moved4.node, moved6.node = "192.0.2.3", "2001:db8::3"
	f.host.ip("address flush dev nic scope global", "address add 192.0.2.3/24 dev nic", "address add 2001:db8::3/64 dev nic")
	f.neighbor.ip("address add 192.0.2.2/24 dev lan", "address add 2001:db8::2/64 dev lan")
	require.Equal(t, "net1", f.pod.interfaceFor(moved4.node, ""))

	f.Mover = New(f.log, f.cfg) // as after a restart
	f.repair()
	f.requireKeepsNode(moved4, moved6)
	for _, former := range []lanFamily{lan4, lan6} {
		require.Equal(t, former.podLAN, connect(f.pod, "", f.neighbor, former.node), "another host has the address now")
		require.NotContains(t, f.nodeRoutes(), "route to "+former.node)
	}

	f.host.ip("address flush dev nic scope global")
	f.repair()
	require.Empty(t, f.nodeRoutes())
}

func TestPodWithItsOwnAddressKeepsItsNode(t *testing.T) {
	f := setupLAN(t)
	f.attach("macvlan", types.DeviceConfig{PodIfName: "net1"})
	f.pod.ip("address add 192.0.2.10/24 dev net1", "address add 2001:db8::10/64 dev net1")
	f.repair()
	f.requireKeepsNode(lan4, lan6)
}

func TestSecondSubinterfaceKeepsTheNode(t *testing.T) {
	f := setupLAN(t)
	second := withAddresses(false)
	second.PodIfName = "net2"
	second.Joined.Addresses = []netip.Prefix{netip.MustParsePrefix("192.0.2.11/24")}
	f.attach("macvlan", second)
	leaving := f.dev
	f.attach("macvlan", withAddresses(false))
	require.NoError(t, f.Detach(f.ctx, f.pod.path, leaving))
	require.NoError(t, f.RemoveRules(f.pod.path, leaving, second))
	f.requireKeepsNode(lan4, lan6)
}

func TestNodeWithItsOwnMacvlan(t *testing.T) {
	f := setupLAN(t)
	f.host.ip("link add link nic name shim up type macvlan mode bridge", "address add 192.0.2.254/32 dev shim",
		"address add 2001:db8::254/128 dev shim", "route add 192.0.2.8/29 dev shim", "route add 2001:db8::10/124 dev shim")
	f.attach("macvlan", withAddresses(false))
	require.Equal(t, lan4.podLAN, connect(f.pod, "", f.host, lan4.node))
	require.Equal(t, lan6.podLAN, connect(f.pod, "", f.host, "2001:db8::254"))
	for _, a := range []lanFamily{lan4, lan6} {
		connect(f.host, "", f.pod, a.podLAN)
	}
	f.requireKeepsNode(lan6) // IPv6 answers only for the addresses of the interface that is asked

	var periods time.Duration
	recheck := func() { // these changes involve no address
		synctest.Test(t, func(*testing.T) {
			periods++
			time.Sleep(periods * recheckInterval)
			f.repair()
		})
	}
	f.host.setSysctl("ipv4/conf/all/arp_ignore", "1") // as kube-proxy's strictARP does
	recheck()
	f.requireKeepsNode(lan4)

	f.host.setSysctl("ipv4/conf/all/arp_ignore", "0")
	recheck()
	f.host.ip("route del 192.0.2.8/29")
	recheck()
	f.requireKeepsNode(lan4)
}

func TestPodsThatNeedNoRouteToTheirNode(t *testing.T) {
	t.Run("the parent is in other subnets", func(t *testing.T) {
		f := setupLAN(t)
		f.host.ip("address flush dev nic scope global", "address add 198.51.100.2/24 dev nic",
			"address add 2001:db8:1::2/64 dev nic")
		f.attach("macvlan", withAddresses(false, route("198.51.100.0/24", lan4.neighbor, 0)))
		require.Empty(t, f.nodeRoutes())
	})
	t.Run("another NIC has the addresses", func(t *testing.T) {
		f := setupLAN(t)
		f.host.ip("address flush dev nic scope global", "link add name other up type veth",
			"address add 192.0.2.2/24 dev other")
		f.attach("macvlan", withAddresses(false))
		require.Empty(t, f.nodeRoutes())
	})
	t.Run("eth0 has no IPv6", func(t *testing.T) {
		f := setupLAN(t)
		f.pod.ip("address del fd00:1::5/128 dev eth0")
		f.attach("macvlan", withAddresses(false))
		f.requireKeepsNode(lan4)
		require.NotContains(t, strings.Join(f.nodeRoutes(), "\n"), lan6.node)
	})
	t.Run("the node has its own ipvlan", func(t *testing.T) {
		f := setupLAN(t)
		attrs := netlink.NewLinkAttrs()
		attrs.Name = "shim"
		attrs.ParentIndex = f.host.link("nic").Attrs().Index
		f.requireKind(&netlink.IPVlan{LinkAttrs: attrs, Mode: netlink.IPVLAN_MODE_L2})
		f.host.ip("link set shim up", "address add 192.0.2.254/32 dev shim", "route add 192.0.2.8/29 dev shim")
		f.attach("ipvlan", withAddresses(false))
		require.Equal(t, lan4.podLAN, connect(f.pod, "", f.host, lan4.node))
	})
	t.Run("VRF", func(t *testing.T) {
		f := setupLAN(t)
		config := withAddresses(false)
		f.requireKind(&netlink.Vrf{LinkAttrs: netlink.LinkAttrs{Name: "probe"}, Table: 7})
		config.Joined.Link = &types.LinkSettings{VRF: types.VRF{Name: "blue"}}
		f.attach("macvlan", config)
		require.Empty(t, f.nodeRoutes())
		require.Equal(t, lan4.podEth0, connect(f.pod, "", f.host, lan4.node))
	})
}

// A pod with NET_ADMIN can remove the route to the next hop of eth0, or all its routes.
func TestBrokenEth0IsNoLastingDrift(t *testing.T) {
	for _, command := range []string{"route del 169.254.1.1", "route flush dev eth0", "link set eth0 down"} {
		f := setupLAN(t)
		f.pod.ip(command)
		f.attach("macvlan", withAddresses(false))
		require.NoError(t, f.Mover.RouteDrift(f.dev, f.attached), command)
	}
}

func TestRoutedLink(t *testing.T) {
	macvlan := func(master int) netlink.Link {
		return &netlink.Macvlan{LinkAttrs: netlink.LinkAttrs{Index: 9, MasterIndex: master}}
	}
	masters := []netlink.Link{
		&netlink.Vrf{LinkAttrs: netlink.LinkAttrs{Index: 1}},
		&netlink.Bond{LinkAttrs: netlink.LinkAttrs{Index: 2}},
		&netlink.Bond{LinkAttrs: netlink.LinkAttrs{Index: 3, MasterIndex: 1}},
	}
	for master, want := range []int{9, 0, 2, 0} {
		require.Equal(t, want, routedLink(macvlan(master), bondsOf(masters)), "master %d", master)
	}
}
