// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestPacketSocketsSendNoIP(t *testing.T) {
	testenv.Privileged(t)
	pod := &host{netns: testenv.NetNS(t)}
	peer := &host{netns: testenv.NetNS(t)}
	testenv.IP(t, pod.netns, "link add name net1 type veth peer net1 netns "+peer.netns)
	for n, h := range map[string]*host{"1": pod, "2": peer} {
		h.table.Addresses = []netip.Addr{netip.MustParseAddr("192.0.2." + n), netip.MustParseAddr("2001:db8::" + n)}
		testenv.IP(t, h.netns, "link set net1 up", "addr add 192.0.2."+n+"/24 dev net1",
			"addr add 2001:db8::"+n+"/64 dev net1 nodad")
	}
	peer.echoUDP(t, 80)
	own := forge.Host{IPv4: pod.table.Addresses[0], IPv6: pod.table.Addresses[1]}
	pod.enter(t, func() error {
		link, err := net.InterfaceByName("net1")
		own.MAC = link.HardwareAddr
		return err
	})
	dhcp := own.Packet4(unix.IPPROTO_UDP, 0, dhcpClient, 0, dhcpServer, 0, 8, 0, 0)
	frames := map[string]forge.Frame{
		"ipv4": own.UDP4(), "ipv6": own.UDP6(), "tagged": own.UDP4().Tagged(unix.ETH_P_8021Q, 7),
		"arp": own.ARP(own), "na": own.Discovery(forge.NeighborAdvertisement, own.IPv6), "dhcp": dhcp,
		"ptp": own.Ethernet(unix.ETH_P_1588),
	}
	var capture int
	peer.enter(t, func() (err error) {
		capture, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.ETH_P_ALL<<8)
		return err
	})
	defer unix.Close(capture)
	require.NoError(t, unix.SetsockoptTimeval(capture, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Sec: 30}))
	arrived := func(socket forge.Socket) (names []string) {
		var marked []forge.Frame
		for name, frame := range frames {
			marked = append(marked, frame.Marked(name))
		}
		pod.enter(t, func() error { return socket.Send("net1", append(marked, own.ARP(own).Marked("end"))...) })
		for buffer := make([]byte, 2048); ; {
			n, err := unix.Read(capture, buffer)
			if err == unix.EINTR {
				continue
			}
			require.NoError(t, err)
			if name := forge.Mark(buffer[:n]); name == "end" {
				return names
			} else if name != "" {
				names = append(names, name)
			}
		}
	}
	requireEcho := func() {
		for _, addr := range peer.table.Addresses {
			var conn *net.UDPConn
			pod.enter(t, func() (err error) {
				conn, err = net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 80)))
				return err
			})
			defer conn.Close()
			require.NoError(t, conn.SetDeadline(time.Now().Add(maxWait)))
			_, err := conn.Write(make([]byte, 4000))
			require.NoError(t, err)
			_, err = conn.Read(make([]byte, 4000))
			require.NoError(t, err)
		}
	}
	requireEcho()
	require.Len(t, arrived(forge.Packet), len(frames))

	table := Table{Layer: Raw, Interface: "net1"}
	for _, want := range [][]string{{"arp", "na", "ptp"}, {"arp", "na", "ptp", "dhcp"}} {
		table.UsesDHCP = len(want) > 3
		generation, err := recording.Install(pod.netns, table)
		require.NoError(t, err)
		now, err := Kernel{}.Generation(pod.netns)
		require.NoError(t, err)
		require.Equal(t, now, generation)
		require.ElementsMatch(t, want, arrived(forge.Packet))
		require.ElementsMatch(t, want, arrived(forge.Bypass))
	}
	drops, err := Kernel{}.Drops(pod.netns, "net1")
	require.NoError(t, err)
	require.EqualValues(t, 8+6, drops[netpolicy.Egress], "the update keeps the counters")

	requireEcho() // The IP stack still sends, also in fragments.

	for range 2 {
		require.NoError(t, Kernel{}.Remove(pod.netns, table))
	}
	require.Len(t, arrived(forge.Packet), len(frames))
}
