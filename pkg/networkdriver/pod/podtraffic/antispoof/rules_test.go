// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package antispoof

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func udpTo(port uint16, payload ...byte) []byte {
	return append([]byte{0, 9, byte(port >> 8), byte(port), 0, byte(8 + len(payload)), 0, 0}, payload...)
}

// withOptions returns an IPv4 packet with that many words of options.
func withOptions(words int, protocol byte, payload ...byte) forge.Frame {
	frame := own.Packet4(protocol, append(slices.Repeat([]byte{1}, 4*words), payload...)...)
	frame[14] += byte(words)
	return frame
}

// behind returns an IPv6 packet with extension headers of 8 bytes.
func behind(hopLimit byte, headers []byte, protocol byte, payload ...byte) forge.Frame {
	var chain []byte
	for _, next := range append(slices.Clone(headers[1:]), protocol) {
		chain = append(chain, next, 0, 0, 0, 0, 0, 0, 0)
	}
	return own.Packet6(headers[0], hopLimit, append(chain, payload...)...)
}

func to(mac string, frame forge.Frame) forge.Frame {
	destination, _ := net.ParseMAC(mac)
	return slices.Concat(forge.Frame(destination), frame[6:])
}

func union(all ...frames) frames {
	result := frames{}
	for _, some := range all {
		maps.Copy(result, some)
	}
	return result
}

// asInfrastructure returns the frames that need allowInfrastructure, except for router advertisements.
func asInfrastructure() frames {
	const udp, icmpv6, hopByHop, fragment = unix.IPPROTO_UDP, unix.IPPROTO_ICMPV6, unix.IPPROTO_HOPOPTS, unix.IPPROTO_FRAGMENT
	firstFragment := own.Packet4(udp, append(udpTo(67), 1)...)
	firstFragment[20] = 0x20
	return frames{
		"DHCP offer": own.Packet4(udp, udpTo(68, 2)...), "DHCP to a relay": own.Packet4(udp, udpTo(67, 2)...),
		"DHCP behind options": withOptions(10, udp, udpTo(68, 2)...), "DHCP in fragments": firstFragment,
		"DHCPv6": own.Packet6(udp, 64, udpTo(546, 2)...), "DHCPv6 to a relay": own.Packet6(udp, 64, udpTo(547, 13)...),
		"DHCPv6 in fragments": behind(64, []byte{fragment}, udp, udpTo(546, 2)...),
		"IGMP query":          withOptions(1, unix.IPPROTO_IGMP, 0x11), "old IGMP query": own.Packet4(unix.IPPROTO_IGMP, 0x11),
		"MLD query": behind(1, []byte{hopByHop}, icmpv6, 130), "VRRP": own.Packet4(112), "OSPFv3": own.Packet6(89, 1),
	}
}

func advertisements() frames {
	return frames{"RA": own.Discovery(forge.RouterAdvertisement, own.IPv6), "IPv4 RA": own.Packet4(unix.IPPROTO_ICMP, 9)}
}

func forTheSwitch() frames {
	return frames{
		"spanning tree": to("01:80:c2:00:00:00", own.Ethernet(38, 0x42, 0x42, 3)),
		"LACP":          to("01:80:c2:00:00:02", own.Ethernet(unix.ETH_P_SLOW, 1)),
		"LLDP":          to("01:80:c2:00:00:0e", own.Ethernet(unix.ETH_P_LLDP)),
		"MVRP":          to("01:80:c2:00:00:21", own.Ethernet(unix.ETH_P_MVRP)),
		"pause":         to("02:00:00:00:00:99", own.Ethernet(unix.ETH_P_PAUSE)),
		"802.1X":        to("02:00:00:00:00:99", own.Ethernet(unix.ETH_P_PAE)),
	}
}

// asHost returns frames that resemble those above, and that any host may send.
func asHost() frames {
	const udp, icmpv6, hopByHop, fragment = unix.IPPROTO_UDP, unix.IPPROTO_ICMPV6, unix.IPPROTO_HOPOPTS, unix.IPPROTO_FRAGMENT
	return frames{
		"DHCP request": own.Packet4(udp, udpTo(67, 1)...), "DHCPv6 request": own.Packet6(udp, 1, udpTo(547, 1)...),
		"IGMP report": withOptions(1, unix.IPPROTO_IGMP, 0x22), "MLD report": behind(1, []byte{hopByHop}, icmpv6, 143),
		"ping with options": withOptions(10, unix.IPPROTO_ICMP, 8), "UDP with options": withOptions(3, udp, udpTo(53)...),
		"ping in fragments": behind(255, []byte{fragment}, icmpv6, 128),
		"PTP":               to("01:80:c2:00:00:0e", own.Ethernet(unix.ETH_P_1588)), "Wake-on-LAN": own.Ethernet(0x0842),
	}
}

func TestPodIsNoInfrastructure(t *testing.T) {
	f := onSegment(t)
	_, forged := forge.Cases(own, other)
	delete(forged, "ra")
	roles := union(asInfrastructure(), advertisements())
	f.require(union(roles, forTheSwitch()), nil)
	f.apply(true)
	f.require(asHost(), union(roles, forTheSwitch()))

	f.row.Config.Joined.AllowInfrastructure = true
	f.apply(false)
	f.require(union(asHost(), roles), union(forged, forTheSwitch()))
}

func TestExtensionHeadersHideNothing(t *testing.T) {
	f := onSegment(t)
	headers := []byte{unix.IPPROTO_HOPOPTS, unix.IPPROTO_DSTOPTS}
	all := frames{
		"split":  behind(64, []byte{unix.IPPROTO_FRAGMENT, unix.IPPROTO_DSTOPTS}, unix.IPPROTO_UDP),
		"DHCPv6": behind(64, headers, unix.IPPROTO_UDP, udpTo(546, 2)...), "DNS": behind(255, headers, unix.IPPROTO_UDP, udpTo(53)...),
		"RA": behind(255, headers, unix.IPPROTO_ICMPV6, 134, 0, 0, 0),
	}
	require.Len(t, f.arriving(forge.Packet, f.pod, "net1", all), 4)
	f.apply(true)
	require.Empty(t, f.arriving(forge.Bypass, f.pod, "net1", all), "the kernel has recorded another protocol")
	_, err := testenv.InNetNS(f.pod, func() (any, error) {
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW, 0)
		require.NoError(t, err)
		defer unix.Close(fd)
		asIPv6 := &unix.SockaddrLinklayer{Ifindex: f.row.Attachment.IfIndex, Protocol: 0xdd86}
		require.NoError(t, unix.Sendto(fd, all["DNS"], 0, asIPv6))
		for _, name := range []string{"DHCPv6", "RA", "split"} {
			require.ErrorIs(t, unix.Sendto(fd, all[name], 0, asIPv6), unix.ENOBUFS, name)
		}
		return nil, nil
	})
	require.NoError(t, err)
}

func TestOnlyABondSendsLACP(t *testing.T) {
	f := onSegment(t)
	all := forTheSwitch()
	sources := firewall.Sources{Links: []string{"net1"}, MACs: []net.HardwareAddr{own.MAC}, LACP: true}
	_, err := firewall.Kernel{}.InstallSources(f.pod, "a", sources)
	require.NoError(t, err)
	lacp := frames{"LACP": all["LACP"]}
	delete(all, "LACP")
	f.require(lacp, all)
}

func inUnassignedFamily() frames {
	return frames{"IPv6": from("fd00::6").UDP6(), "advertisement": own.Discovery(forge.NeighborAdvertisement, ip("fe80::1"))}
}

func TestBothFamiliesAreChecked(t *testing.T) {
	f := onSegment(t)
	both := f.row.Config.Joined.Addresses
	ipv4 := frames{"IPv4": from("192.0.2.6").UDP4(), "ARP": own.ARP(from("192.0.2.1"))}
	f.row.Config.Joined.Addresses = both[:1]
	f.apply(true)
	f.require(frames{"link-local": from("fe80::ff:fe00:5").UDP6()}, inUnassignedFamily())
	f.row.Config.Joined.Addresses = both[1:]
	f.apply(false)
	f.require(frames{"DHCP": from("0.0.0.0").UDP4()}, ipv4)
	f.row.Config.Joined.Addresses = nil
	require.Equal(t, reasonUnchecked, f.apply(false).Reason)
	f.require(union(ipv4, inUnassignedFamily()), union(asInfrastructure(), advertisements()))
}

func (f *fixture) sysctl(name, value string) (before string) {
	before, err := testenv.InNetNS(f.pod, func() (string, error) {
		file := "/proc/sys/net/" + name
		before, _ := os.ReadFile(file)
		return strings.TrimSpace(string(before)), os.WriteFile(file, []byte(value), 0)
	})
	require.NoError(f.t, err)
	return before
}

func TestRandomAddressesFollowTheKernel(t *testing.T) {
	f := onSegment(t)
	random := frames{"random": from("2001:db8::1234:5678").UDP6()}
	asRouter := frames{"router": from("fe80::1").UDP6()}
	f.sysctl("ipv6/conf/net1/use_tempaddr", "2")
	f.sysctl("ipv6/conf/net1/accept_ra", "0")
	f.apply(true)
	f.require(nil, random)

	f.sysctl("ipv6/conf/net1/accept_ra", "1")
	testenv.IP(t, f.pod, "route add ::/0 via fe80::1 dev net1 proto ra")
	f.row.Attachment.Learned = []string{"fd00::77/64"}
	require.Equal(t, reasonUnchecked, f.apply(false).Reason)
	f.require(random, union(asRouter, frames{"IPv4": from("192.0.2.6").UDP4()}))
}

func TestAddressesOfOtherSegments(t *testing.T) {
	f := onSegment(t)
	f.row.Config.Joined.Addresses = f.row.Config.Joined.Addresses[:1]
	inline := func(address string) types.DeviceConfig {
		p := prefix(address)
		return types.DeviceConfig{Addresses: []types.Address{{Addr: p.Addr(), Bits: p.Bits()}}}
	}
	for n, config := range []types.DeviceConfig{
		{Network: "iot", Joined: &types.Network{Addresses: []netip.Prefix{prefix("10.30.0.5/24"), prefix("fd30::5/64")}}},
		inline("198.51.100.5/32"), inline("192.0.2.1/32"), inline("fd00::1/128"),
	} {
		f.siblings = append(f.siblings,
			&tables.DRAAllocation{DeviceName: fmt.Sprint(n), Pool: fmt.Sprint(n), PodUID: "pod", Config: config, PreparedDevice: linked{}})
	}
	passing := frames{"IPv4": from("10.30.0.5").UDP4(), "IPv6": from("fd30::5").UDP6(), "inline": from("198.51.100.5").UDP4()}
	dropped := frames{
		"neighbor": from("10.30.0.6").UDP4(), "in the subnet": from("192.0.2.1").UDP4(), "unknown subnet": from("fd00::1").UDP6(),
		"ARP": own.ARP(from("10.30.0.5")), "advertisement": from("fe80::ff:fe00:5").Discovery(forge.NeighborAdvertisement, ip("fd30::5")),
		"solicitation": from("fd30::5").Discovery(forge.NeighborSolicitation, other.IPv6),
	}
	require.Equal(t, reasonUnchecked, f.apply(true).Reason, "the tenant has chosen one of the addresses")
	f.require(passing, dropped)
	require.Equal(t, "1", f.sysctl("ipv4/conf/net1/arp_announce", "1"))

	t.Log("Two devices without a network share no segment.")
	f.row.Config = inline("192.0.2.5/24")
	f.apply(false)
	f.require(passing, dropped)

	t.Log("They do if a claim has put them into one subnet, as on two PFs.")
	f.siblings[2].Config = inline("192.0.2.11/24")
	f.apply(false)
	f.require(frames{"second": from("192.0.2.11").UDP4()}, dropped)
}

func TestIPvlanIDFollowsTheLinksNumber(t *testing.T) {
	linkLocal := ip("fe80::200:0:700:5")
	require.Equal(t, [][8]byte{{2, 0, 0, 0, 7, 0, 0, 5}}, interfaceIDs("ipvlan", own.MAC, []netip.Addr{own.IPv6, linkLocal}))
	require.Contains(t, interfaceIDs("ipvlan", other.MAC, []netip.Addr{linkLocal}), [8]byte{2, 0, 0, 0, 7, 0, 0, 6})
	require.Empty(t, interfaceIDs("ipvlan", own.MAC, nil), "the node has the ID of the MAC address")
}

// The file has the table that release 0.11.0 installs for the fixture's pod on a network with only IPv4.
func TestRunningPodKeepsItsFormerRules(t *testing.T) {
	f := onSegment(t)
	f.row.Config.Joined.Addresses = f.row.Config.Joined.Addresses[:1]
	out, err := testenv.Command(t, f.pod, "nft", "-f", "testdata/0.11.0.nft").CombinedOutput()
	require.NoError(t, err, "%s", out)
	formerlyOpen := union(asInfrastructure(), forTheSwitch(), inUnassignedFamily())
	closed := union(advertisements(), frames{"forged": from("192.0.2.6").UDP4()})
	f.require(formerlyOpen, closed)
	for _, isNew := range []bool{false, true} { // A bond's member can return to a running pod.
		f.row.Spoofing = tables.SpoofingState{}
		require.Equal(t, reasonOlderRules, f.apply(isNew).Reason)
		f.require(union(formerlyOpen, frames{"ping with options": asHost()["ping with options"]}), closed)
	}
}
