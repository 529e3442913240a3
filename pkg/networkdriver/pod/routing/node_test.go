// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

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
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func (f *lanFixture) requireKeepsNode(families ...podtest.Family) {
	f.tb.Helper()
	for _, a := range families {
		require.Equal(f.tb, a.PodEth0, podtest.Connect(f.pod, "", f.host, a.Node))
		require.Equal(f.tb, a.Node, podtest.Connect(f.host, a.Node, f.pod, a.PodEth0))
		require.Contains(f.tb, f.pod.IP("route get "+a.Node), "mtu 1450")
		require.Equal(f.tb, "net1", f.pod.InterfaceFor(a.Node, a.PodLAN),
			"a switch with hairpin forwarding delivers this")
		require.Equal(f.tb, a.PodLAN, podtest.Connect(f.pod, a.PodLAN, f.neighbor, a.Neighbor))
	}
	require.Equal(f.tb, drift.Finding{InPod: true}, f.examine())
}

// nodeRoutes lists the pod's rules and routes that lead to its node.
func (f *lanFixture) nodeRoutes() (found []string) {
	rules, err := f.pod.RuleList(netlink.FAMILY_ALL)
	require.NoError(f.tb, err)
	for _, r := range routing.OwnRules(rules) {
		if r.Stage() == routing.ExemptStage {
			found = append(found, fmt.Sprint("rule from ", r.Src.IP))
		}
	}
	routes, err := f.pod.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Protocol: routing.NodeProtocol},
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
	f.attach("macvlan", podtest.WithAddresses(false))
	for _, a := range []podtest.Family{podtest.LAN4, podtest.LAN6} {
		server, err := testenv.InNetNS(f.host.Path, func() (net.PacketConn, error) {
			return net.ListenPacket("udp", net.JoinHostPort(a.Node, "0"))
		})
		require.NoError(t, err)
		defer server.Close()
		podtest.Connect(f.pod, "", f.host, a.Node) // resolves the gateway
		for _, from := range []string{a.PodLAN, a.PodEth0} {
			dialer := net.Dialer{
				LocalAddr: &net.UDPAddr{IP: net.ParseIP(from)},
				Control: func(_, _ string, raw syscall.RawConn) (err error) {
					return errors.Join(raw.Control(func(fd uintptr) { err = unix.BindToDevice(int(fd), "eth0") }), err)
				},
			}
			conn, err := testenv.InNetNS(f.pod.Path, func() (net.Conn, error) {
				return dialer.Dial("udp", server.LocalAddr().String())
			})
			require.NoError(t, err)
			_, err = conn.Write([]byte("x"))
			require.NoError(t, errors.Join(err, conn.Close()))
		}
		require.NoError(t, server.SetDeadline(time.Now().Add(30*time.Second)))
		_, sender, err := server.ReadFrom(make([]byte, 1))
		require.NoError(t, err)
		require.Equal(t, a.PodEth0, sender.(*net.UDPAddr).IP.String())
	}
}

func TestPodKeepsItsNode(t *testing.T) {
	converted := func(config types.DeviceConfig, cni types.CNIConfig) types.DeviceConfig {
		config.CNI = &cni
		cni.Plugin = "macvlan"
		return config
	}
	defaults := podtest.WithAddresses(false, podtest.Route("0.0.0.0/0", podtest.LAN4.Neighbor, 0),
		podtest.Route("::/0", podtest.LAN6.Neighbor, 0))
	for name, c := range map[string]struct {
		kind   string
		config types.DeviceConfig
	}{
		"macvlan":                        {"macvlan", podtest.WithAddresses(false)},
		"ipvlan":                         {"ipvlan", podtest.WithAddresses(false)},
		"vepa":                           {"vepa", podtest.WithAddresses(false)},
		"policy routing":                 {"macvlan", podtest.WithAddresses(true)},
		"preferred route":                {"macvlan", preferred(false)},
		"converted":                      {"macvlan", converted(podtest.WithAddresses(false), types.CNIConfig{})},
		"converted with a default route": {"macvlan", converted(defaults, types.CNIConfig{})},
		"converted with sbr": {
			"macvlan", converted(defaults, types.CNIConfig{SourceRouting: &types.SourceRouting{KeepSubnetRoutes: true}}),
		},
		"default-route of Multus": {"macvlan", converted(preferred(false), types.CNIConfig{ReplaceDefaultRoutes: true})},
	} {
		t.Run(name, func(t *testing.T) {
			f := setupLAN(t)
			f.listCluster()
			f.attach(c.kind, c.config)
			f.requireKeepsNode(podtest.LAN4, podtest.LAN6)
			require.Equal(t, podtest.LAN4.PodLAN, podtest.Connect(f.pod, "", f.neighbor, podtest.LAN4.Neighbor))

			require.NoError(t, f.Detach(f.ctx, f.pod.Path, f.dev))
			require.NoError(t, f.RemoveRules(f.pod.Path, f.dev, c.config))
			require.Empty(t, f.nodeRoutes())
		})
	}
}

// A switch with hairpin forwarding also connects the node with the LAN address of a pod in the mode vepa.
func TestVEPAWithHairpin(t *testing.T) {
	f := setupLAN(t)
	f.neighbor.IP("link add switch up type bridge mcast_snooping 0", "link set lan master switch",
		"link set lan type bridge_slave hairpin on")
	f.attach("vepa", podtest.WithAddresses(false))
	require.Equal(t, podtest.LAN4.Node, podtest.Connect(f.host, "", f.pod, podtest.LAN4.PodLAN))
	require.Equal(t, podtest.LAN4.PodLAN, podtest.Connect(f.pod, podtest.LAN4.PodLAN, f.host, podtest.LAN4.Node))
	require.Equal(t, podtest.LAN4.PodEth0, podtest.Connect(f.pod, "", f.host, podtest.LAN4.Node))
}

func TestPodWithLeaseKeepsItsNode(t *testing.T) {
	f := setupLAN(t)
	config := types.DeviceConfig{PodIfName: "net1", Network: "lan", Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{}}}
	f.attach("macvlan", config)
	require.Empty(t, f.nodeRoutes())
	a := podtest.LAN4
	for _, a.PodLAN = range []string{"192.0.2.50", "192.0.2.51"} {
		lease := &types.Lease{Address: netip.MustParsePrefix(a.PodLAN + "/24"), Expires: time.Now().Add(time.Hour)}
		require.NoError(t, f.ApplyLease(f.attached, config.WithLease(lease)))
		f.requireKeepsNode(a)
		require.NoError(t, f.RemoveAddress(f.attached, lease.Address))
	}
}

func TestPodFollowsItsNodesAddresses(t *testing.T) {
	f := setupLAN(t)
	f.attach("macvlan", podtest.WithAddresses(false))
	moved4 := podtest.LAN4
	moved6 := podtest.LAN6
	moved4.Node, moved6.Node = "192.0.2.3", "2001:db8::3"
	f.host.IP("address flush dev nic scope global", "address add 192.0.2.3/24 dev nic",
		"address add 2001:db8::3/64 dev nic")
	f.neighbor.IP("address add 192.0.2.2/24 dev lan", "address add 2001:db8::2/64 dev lan")
	require.Equal(t, "net1", f.pod.InterfaceFor(moved4.Node, ""))

	f.restart()
	f.repair()
	f.requireKeepsNode(moved4, moved6)
	for _, former := range []podtest.Family{podtest.LAN4, podtest.LAN6} {
		require.Equal(t, former.PodLAN, podtest.Connect(f.pod, "", f.neighbor, former.Node),
			"another host has the address now")
		require.NotContains(t, f.nodeRoutes(), "route to "+former.Node)
	}

	f.host.IP("address flush dev nic scope global")
	f.repair()
	require.Empty(t, f.nodeRoutes())
}

func TestPodWithItsOwnAddressKeepsItsNode(t *testing.T) {
	f := setupLAN(t)
	f.attach("macvlan", types.DeviceConfig{PodIfName: "net1"})
	f.pod.IP("address add 192.0.2.10/24 dev net1", "address add 2001:db8::10/64 dev net1")
	f.repair()
	f.requireKeepsNode(podtest.LAN4, podtest.LAN6)
}

func TestSecondSubinterfaceKeepsTheNode(t *testing.T) {
	f := setupLAN(t)
	second := podtest.WithAddresses(false)
	second.PodIfName = "net2"
	second.Joined.Addresses = []netip.Prefix{netip.MustParsePrefix("192.0.2.11/24")}
	f.attach("macvlan", second)
	leaving := f.dev
	f.attach("macvlan", podtest.WithAddresses(false))
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, leaving))
	require.NoError(t, f.RemoveRules(f.pod.Path, leaving, second))
	f.requireKeepsNode(podtest.LAN4, podtest.LAN6)
}

func TestNodeWithItsOwnMacvlan(t *testing.T) {
	f := setupLAN(t)
	f.host.IP("link add link nic name shim up type macvlan mode bridge", "address add 192.0.2.254/32 dev shim",
		"address add 2001:db8::254/128 dev shim", "route add 192.0.2.8/29 dev shim", "route add 2001:db8::10/124 dev shim")
	f.attach("macvlan", podtest.WithAddresses(false))
	require.Equal(t, podtest.LAN4.PodLAN, podtest.Connect(f.pod, "", f.host, podtest.LAN4.Node))
	require.Equal(t, podtest.LAN6.PodLAN, podtest.Connect(f.pod, "", f.host, "2001:db8::254"))
	for _, a := range []podtest.Family{podtest.LAN4, podtest.LAN6} {
		podtest.Connect(f.host, "", f.pod, a.PodLAN)
	}
	f.requireKeepsNode(podtest.LAN6) // IPv6 answers only for the addresses of the interface that is asked

	var periods time.Duration
	recheck := func() { // these changes involve no address
		synctest.Test(t, func(*testing.T) {
			periods++
			time.Sleep(periods * routing.RecheckInterval)
			f.repair()
		})
	}
	f.host.SetSysctl("ipv4/conf/all/arp_ignore", "1") // as kube-proxy's strictARP does
	recheck()
	f.requireKeepsNode(podtest.LAN4)

	f.host.SetSysctl("ipv4/conf/all/arp_ignore", "0")
	recheck()
	f.host.IP("route del 192.0.2.8/29")
	recheck()
	f.requireKeepsNode(podtest.LAN4)
}

func TestPodsThatNeedNoRouteToTheirNode(t *testing.T) {
	t.Run("the parent is in other subnets", func(t *testing.T) {
		f := setupLAN(t)
		f.host.IP("address flush dev nic scope global", "address add 198.51.100.2/24 dev nic",
			"address add 2001:db8:1::2/64 dev nic")
		f.attach("macvlan", podtest.WithAddresses(false, podtest.Route("198.51.100.0/24", podtest.LAN4.Neighbor, 0)))
		require.Empty(t, f.nodeRoutes())
	})
	t.Run("another NIC has the addresses", func(t *testing.T) {
		f := setupLAN(t)
		f.host.IP("address flush dev nic scope global", "link add name other up type veth",
			"address add 192.0.2.2/24 dev other")
		f.attach("macvlan", podtest.WithAddresses(false))
		require.Empty(t, f.nodeRoutes())
	})
	t.Run("eth0 has no IPv6", func(t *testing.T) {
		f := setupLAN(t)
		f.pod.IP("address del fd00:1::5/128 dev eth0")
		f.attach("macvlan", podtest.WithAddresses(false))
		f.requireKeepsNode(podtest.LAN4)
		require.NotContains(t, strings.Join(f.nodeRoutes(), "\n"), podtest.LAN6.Node)
	})
	t.Run("the node has its own ipvlan", func(t *testing.T) {
		f := setupLAN(t)
		attrs := netlink.NewLinkAttrs()
		attrs.Name = "shim"
		attrs.ParentIndex = f.host.Link("nic").Attrs().Index
		f.host.AddOrSkip(&netlink.IPVlan{LinkAttrs: attrs, Mode: netlink.IPVLAN_MODE_L2})
		f.host.IP("link set shim up", "address add 192.0.2.254/32 dev shim", "route add 192.0.2.8/29 dev shim")
		f.attach("ipvlan", podtest.WithAddresses(false))
		require.Equal(t, podtest.LAN4.PodLAN, podtest.Connect(f.pod, "", f.host, podtest.LAN4.Node))
	})
	t.Run("VRF", func(t *testing.T) {
		f := setupLAN(t)
		config := podtest.WithAddresses(false)
		f.host.AddOrSkip(&netlink.Vrf{LinkAttrs: netlink.LinkAttrs{Name: "probe"}, Table: 7})
		config.Joined.Link = &types.LinkSettings{VRF: types.VRF{Name: "blue"}}
		f.attach("macvlan", config)
		require.Empty(t, f.nodeRoutes())
		require.Equal(t, podtest.LAN4.PodEth0, podtest.Connect(f.pod, "", f.host, podtest.LAN4.Node))
	})
}

// A pod with NET_ADMIN can remove the route to the next hop of eth0, or all its routes.
func TestBrokenEth0IsNoLastingDrift(t *testing.T) {
	for _, command := range []string{"route del 169.254.1.1", "route flush dev eth0", "link set eth0 down"} {
		f := setupLAN(t)
		f.pod.IP(command)
		f.attach("macvlan", podtest.WithAddresses(false))
		require.NoError(t, f.Mover.RouteDrift(f.dev, f.attached), command)
	}
}
