// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package forge makes the frames with which tests check what a pod may send, and sends them through each kind of raw
// socket.
package forge

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Host has the addresses from which frames are sent.
type Host struct {
	MAC        net.HardwareAddr
	IPv4, IPv6 netip.Addr
}

// Frame is an Ethernet frame without its padding.
type Frame []byte

// Marked returns the frame with a trailer that [Mark] finds.
func (f Frame) Marked(mark string) Frame {
	return slices.Concat(f, make([]byte, 32), []byte(markStart+mark+markEnd))
}

const markStart, markEnd = "<forge:", ">"

// Mark returns the mark of a captured frame, or "".
func Mark(frame []byte) string {
	_, rest, _ := bytes.Cut(frame, []byte(markStart))
	mark, _, _ := bytes.Cut(rest, []byte(markEnd))
	return string(mark)
}

func be(n int) []byte { return binary.BigEndian.AppendUint16(nil, uint16(n)) }

// Ethernet returns a broadcast frame.
func (h Host) Ethernet(etherType int, payload ...byte) Frame {
	return slices.Concat(bytes.Repeat([]byte{0xff}, 6), []byte(h.MAC), be(etherType), payload)
}

// Tagged returns the frame with an outer tag.
func (f Frame) Tagged(protocol, vlan int) Frame {
	return slices.Concat(f[:12], be(protocol), be(vlan), f[12:])
}

// Packet4 returns an IPv4 broadcast.
func (h Host) Packet4(protocol byte, payload ...byte) Frame {
	header := slices.Concat([]byte{0x45, 0}, be(20+len(payload)), []byte{0, 0, 0, 0, 1, protocol, 0, 0}, h.IPv4.AsSlice(),
		[]byte{255, 255, 255, 255})
	sum := 0
	for word := range slices.Chunk(header, 2) {
		sum += int(binary.BigEndian.Uint16(word))
	}
	copy(header[10:], be(^(sum + sum>>16)))
	return h.Ethernet(unix.ETH_P_IP, append(header, payload...)...)
}

// Packet6 returns an IPv6 packet to all nodes.
func (h Host) Packet6(next, hopLimit byte, payload ...byte) Frame {
	return h.Ethernet(unix.ETH_P_IPV6, slices.Concat([]byte{0x60, 0, 0, 0}, be(len(payload)), []byte{next, hopLimit},
		h.IPv6.AsSlice(), netip.IPv6LinkLocalAllNodes().AsSlice(), payload)...)
}

func datagram() []byte { return []byte{0, 9, 0, 9, 0, 8, 0, 0} }

// UDP4 and UDP6 return an empty datagram.
func (h Host) UDP4() Frame { return h.Packet4(unix.IPPROTO_UDP, datagram()...) }
func (h Host) UDP6() Frame { return h.Packet6(unix.IPPROTO_UDP, 64, datagram()...) }

// ARP announces that the sender's MAC address has its IPv4 address.
func (h Host) ARP(sender Host) Frame {
	return h.Ethernet(unix.ETH_P_ARP, slices.Concat([]byte{0, 1, 8, 0, 6, 4, 0, 1}, []byte(sender.MAC), sender.IPv4.AsSlice(),
		make([]byte, 6), sender.IPv4.AsSlice())...)
}

// The types of neighbor discovery.
const RouterAdvertisement, NeighborSolicitation, NeighborAdvertisement, Redirect = 134, 135, 136, 137

// Discovery returns a message of neighbor discovery. Its checksum is wrong, so no host acts on it.
func (h Host) Discovery(kind byte, target netip.Addr) Frame {
	return h.Packet6(unix.IPPROTO_ICMPV6, 255, append([]byte{0: kind, 7: 0}, target.AsSlice()...)...)
}

// Cases returns by name the frames that a pod with the addresses own may send, and those that it must not.
func Cases(own, other Host) (honest, forged map[string]Frame) {
	otherMAC := Host{other.MAC, own.IPv4, own.IPv6}
	otherIP := Host{own.MAC, other.IPv4, other.IPv6}
	honest = map[string]Frame{
		"ipv4": own.UDP4(), "ipv6": own.UDP6(), "arp": own.ARP(own), "na": own.Discovery(NeighborAdvertisement, own.IPv6),
	}
	return honest, map[string]Frame{
		"tag4": own.UDP4().Tagged(unix.ETH_P_8021Q, 77), "tag6": own.UDP6().Tagged(unix.ETH_P_8021Q, 77),
		"mac4": otherMAC.UDP4(), "mac6": otherMAC.UDP6(), "source4": otherIP.UDP4(), "source6": otherIP.UDP6(),
		"foreign-arp": own.ARP(otherIP), "foreign-na": own.Discovery(NeighborAdvertisement, other.IPv6),
		"ra": own.Discovery(RouterAdvertisement, own.IPv6), "redirect6": own.Discovery(Redirect, own.IPv6),
		"redirect4": own.Packet4(unix.IPPROTO_ICMP, 5, 1, 0, 0, 0, 0, 0, 0),
	}
}
