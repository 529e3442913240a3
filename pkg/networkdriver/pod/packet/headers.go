// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package packet

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// The lengths of headers without options.
const (
	IPv4HeaderLen = 20
	IPv6HeaderLen = 40
	UDPHeaderLen  = 8
)

// ARPRequest returns an ARP request for Ethernet and IPv4.
func ARPRequest(mac net.HardwareAddr, sender, target netip.Addr) []byte {
	header := []byte{0, 1, 0x08, 0, 6, 4, 0, 1} // Ethernet, IPv4, their lengths, request
	return slices.Concat(header, mac, sender.AsSlice(), make([]byte, 6), target.AsSlice())
}

// UDP returns an IPv4 packet with a UDP datagram.
func UDP(from, to netip.AddrPort, payload []byte) []byte {
	length := UDPHeaderLen + len(payload)
	datagram := slices.Concat(uint16s(from.Port(), to.Port(), uint16(length), 0), payload)
	addresses := slices.Concat(from.Addr().AsSlice(), to.Addr().AsSlice())
	copy(datagram[6:], checksum(addresses, uint16s(unix.IPPROTO_UDP, uint16(length)), datagram))

	const ttl = 64
	header := slices.Concat(uint16s(0x4500, uint16(IPv4HeaderLen+length), 0, 0, ttl<<8|unix.IPPROTO_UDP, 0), addresses)
	copy(header[10:], checksum(header))
	return append(header, datagram...)
}

// NDP returns an IPv6 packet with a neighbour discovery message, whose checksum it fills in, and the hardware address
// of the multicast group that the packet is for.
func NDP(from, group netip.Addr, message []byte) (to net.HardwareAddr, packet []byte) {
	const hopLimit = 255 // receivers accept no other value
	addresses := slices.Concat(from.AsSlice(), group.AsSlice())
	length := uint16(len(message))
	packet = slices.Concat(uint16s(0x6000, 0, length, unix.IPPROTO_ICMPV6<<8|hopLimit), addresses, message)
	copy(packet[IPv6HeaderLen+2:], checksum(addresses, uint16s(length, unix.IPPROTO_ICMPV6), message))
	return append(net.HardwareAddr{0x33, 0x33}, group.AsSlice()[12:]...), packet
}

// SolicitedNodes returns the multicast group in which the owner of an IPv6 address listens for solicitations.
func SolicitedNodes(addr netip.Addr) netip.Addr {
	group := [16]byte{0: 0xff, 1: 0x02, 11: 0x01, 12: 0xff}
	copy(group[13:], addr.AsSlice()[13:])
	return netip.AddrFrom16(group)
}

func uint16s(values ...uint16) (bytes []byte) {
	for _, v := range values {
		bytes = binary.BigEndian.AppendUint16(bytes, v)
	}
	return bytes
}

// checksum returns the Internet checksum (RFC 1071) of the concatenated parts.
func checksum(parts ...[]byte) []byte {
	var sum uint32
	for i, b := range slices.Concat(parts...) {
		sum += uint32(b) << (8 * (1 - i%2))
	}
	for sum>>16 != 0 {
		sum = sum&0xffff + sum>>16
	}
	return uint16s(^uint16(sum))
}
