// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tap

import (
	"encoding/binary"
	"net"
	"slices"

	"golang.org/x/sys/unix"
)

// The agent only finds where headers end. The client decodes them, so the agent needs no library of protocols.

const macsLength, ethernetLength, tagLength, arpLength, ipv4Length, ipv6Length = 12, 14, 4, 28, 20, 40

const neighborSolicitation, neighborAdvertisement = 135, 136

// networkLayer returns the EtherType behind any VLAN tags, and the offset of what follows.
func networkLayer(frame []byte) (etherType uint16, offset int) {
	for offset = ethernetLength; offset <= len(frame); offset += tagLength {
		etherType = binary.BigEndian.Uint16(frame[offset-2:])
		if etherType != unix.ETH_P_8021Q && etherType != unix.ETH_P_8021AD {
			return etherType, offset
		}
	}
	return 0, len(frame)
}

// headersOf returns the length of a frame's headers up to the transport layer. It may exceed that of the frame.
func headersOf(frame []byte) int {
	etherType, offset := networkLayer(frame)
	packet := frame[offset:]
	switch {
	case etherType == unix.ETH_P_ARP:
		return offset + arpLength
	case etherType == unix.ETH_P_IP && len(packet) >= ipv4Length:
		end := offset + 4*int(packet[0]&0x0f)
		if binary.BigEndian.Uint16(packet[6:])&0x1fff != 0 { // A later fragment has only data.
			return end
		}
		return transportEnd(frame, packet[9], end)
	case etherType == unix.ETH_P_IPV6 && len(packet) >= ipv6Length:
		return transportEnd(frame, packet[6], offset+ipv6Length)
	}
	return offset
}

// transportEnd skips the header of the protocol at the offset, and those that follow an extension header.
func transportEnd(frame []byte, protocol byte, offset int) int {
	const shortest, tcpDataOffset = 8, 12
	for offset+shortest <= len(frame) {
		switch header := frame[offset:]; protocol {
		case unix.IPPROTO_HOPOPTS, unix.IPPROTO_ROUTING, unix.IPPROTO_DSTOPTS:
			protocol = header[0]
			offset = offset + shortest*(1+int(header[1]))
		case unix.IPPROTO_FRAGMENT:
			protocol = header[0]
			offset = offset + shortest
			if binary.BigEndian.Uint16(header[2:])>>3 != 0 {
				return offset
			}
		case unix.IPPROTO_TCP:
			if len(header) <= tcpDataOffset {
				return offset
			}
			return offset + 4*int(header[tcpDataOffset]>>4)
		case unix.IPPROTO_SCTP:
			return offset + 12
		case unix.IPPROTO_ICMPV6:
			if header[0] == neighborSolicitation || header[0] == neighborAdvertisement { // The target is their header.
				return offset + shortest + net.IPv6len
			}
			return offset + shortest
		case unix.IPPROTO_UDP, unix.IPPROTO_ICMP:
			return offset + shortest
		default:
			return offset
		}
	}
	return offset
}

// packetID is the start of a packet, without the link layer and its padding, which the kernel removes on the way in.
type packetID struct {
	netns string
	start [ipv6Length + 8]byte
}

func identify(frame []byte, netns string) packetID {
	etherType, offset := networkLayer(frame)
	id := packetID{netns: netns}
	if etherType == unix.ETH_P_IPV6 {
		copy(id.start[:], frame[offset:])
	} else {
		copy(id.start[:ipv4Length+8], frame[offset:])
	}
	return id
}

// withEthernet puts a packet that has no Ethernet header into a frame without MAC addresses.
func withEthernet(etherType uint16, packet []byte) []byte {
	return slices.Concat(binary.BigEndian.AppendUint16(make([]byte, macsLength, ethernetLength), etherType), packet)
}
