// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/traffic"
)

// These chains drop the packets with which a pod would act as a router, a DHCP server or a multicast querier. A querier
// gets all multicast of a snooping switch. IP options, extension headers and fragments must not hide such a packet, but
// ordinary sockets can send all three, so the chains look behind them.

// Offsets in an IPv4 packet without options, and in an IPv6 packet without extension headers.
const (
	ipv4Fragment, ipv4Protocol, afterIPv4 = 6, 9, 20
	nextHeader, hopLimit, afterIPv6       = 6, 7, 40
)

// ipv4WithoutOptions is the first byte of such a packet.
const ipv4WithoutOptions = 0x45

// Types of ICMPv6.
const multicastQuery, routerSolicitation, routerAdvertisement, neighborAdvertisement, redirect = 130, 133, 134, 136, 137

// udpHeader is the length of that header. The first byte after it is the type of a DHCP or DHCPv6 message.
const udpHeader = 8

// upperLayer locates what follows a packet's IP headers.
type upperLayer struct {
	// protocol loads the protocol's number, and bytes load a part of its header.
	protocol part
	bytes    func(offset, length uint32) part
}

func (f frames) upperLayerAt(protocol, start uint32) upperLayer {
	return upperLayer{f.at(protocol, 1), func(offset, length uint32) part { return f.at(start+offset, length) }}
}

// isType matches the messages of ICMP, ICMPv6 or IGMP with one of the types.
func (u upperLayer) isType(protocol, first, last byte) part {
	return slices.Concat(u.protocol, equals(protocol), u.bytes(0, 1), between([]byte{first}, []byte{last}))
}

func (u upperLayer) isUDPTo(first, last uint16) part {
	return slices.Concat(u.protocol, equals(unix.IPPROTO_UDP), u.bytes(destinationPort, 2),
		between(bigEndian(first), bigEndian(last)))
}

// restrictsRoles is false if the pod may act as the LAN's infrastructure, or has always been able to.
func (f frames) restrictsRoles() bool { return !f.Infrastructure && !f.former }

// dropRouterProtocols drops the protocols with which routers announce routes, or elect one of them.
func (f frames) dropRouterProtocols(chain *nftables.Chain, u upperLayer) {
	const eigrp, ospf, vrrp = 88, 89, 112
	for _, r := range [][2]byte{{eigrp, ospf}, {unix.IPPROTO_PIM, unix.IPPROTO_PIM}, {vrrp, vrrp}} {
		f.rule(chain, u.protocol, between(r[:1], r[1:]), f.drop(traffic.RouterRole))
	}
}

func (f frames) rolesIPv4() *nftables.Chain {
	const (
		icmpRedirect, icmpEcho, icmpRouterAdvertisement = 5, 8, 9
		igmpQuery, igmpRouterAdvertisement              = 0x11, 0x30
		bootReply                                       = 2
	)
	chain := f.chain("roles4")
	plain := f.upperLayerAt(ipv4Protocol, afterIPv4)
	hasWords := func(words uint32) part { return slices.Concat(f.at(0, 1), masked(0x0f), equals(byte(words))) }
	f.rule(chain, f.at(ipv4Fragment, 2), anyBit(0x1f, 0xff), leave()) // Only the first fragment has the type or port.
	lastType := byte(icmpRouterAdvertisement)
	if f.Infrastructure {
		lastType = icmpRedirect
	}
	if f.restrictsRoles() {
		f.dropRouterProtocols(chain, plain)
		// A first fragment can end before the message's type, where the frame's padding would stand in for it.
		f.rule(chain, plain.isUDPTo(dhcpServer, dhcpServer), hasWords(5), f.at(ipv4Fragment, 1), masked(0x20), equals(0),
			plain.bytes(udpHeader, 1), differs(bootReply), leave())
	}
	// The header has 5 words without options, 6 with the one of IGMP, and at most 15.
	options := f.chain("options")
	for words := uint32(5); words <= 15; words++ {
		in := options
		u := f.upperLayerAt(ipv4Protocol, 4*words)
		cause := traffic.Uncheckable
		if words == 5 {
			in = chain
			cause = traffic.Redirect
		}
		if words == 5 && !f.Infrastructure {
			f.rule(in, hasWords(words), u.isType(unix.IPPROTO_ICMP, lastType, lastType), f.drop(traffic.RouterRole))
		}
		f.rule(in, hasWords(words), u.isType(unix.IPPROTO_ICMP, icmpRedirect, lastType), differs(icmpEcho), f.drop(cause))
		if f.restrictsRoles() {
			f.rule(in, hasWords(words), u.isUDPTo(dhcpServer, dhcpClient), f.drop(traffic.DHCPServer))
		}
		if f.restrictsRoles() && words <= 6 {
			f.rule(in, hasWords(words), u.protocol, equals(unix.IPPROTO_IGMP), u.bytes(0, 1), differs(igmpQuery),
				differs(igmpRouterAdvertisement), leave())
		}
	}
	f.rule(chain, f.at(0, 1), masked(0x0f), differs(5), goTo(options))
	if f.restrictsRoles() {
		f.rule(chain, f.has(ipv4Protocol, unix.IPPROTO_IGMP), f.drop(traffic.MulticastQuery))
		f.rule(options, f.has(ipv4Protocol, unix.IPPROTO_IGMP), f.drop(traffic.MulticastQuery))
	}
	return chain
}

// extensionHeaders are those of IPv6 that another header follows in clear text.
func extensionHeaders() []byte {
	return []byte{unix.IPPROTO_HOPOPTS, unix.IPPROTO_ROUTING, unix.IPPROTO_FRAGMENT, unix.IPPROTO_AH, unix.IPPROTO_DSTOPTS}
}

// isNoExtension tests a loaded protocol number.
func isNoExtension() (p part) {
	for _, extension := range extensionHeaders() {
		p = append(p, differs(extension)...)
	}
	return p
}

func (f frames) rolesIPv6() *nftables.Chain {
	const relayReply = 13
	chain := f.chain("roles6")
	plain := f.upperLayerAt(nextHeader, afterIPv6)
	if f.former {
		f.rule(chain, f.at(hopLimit, 1), differs(255), leave())
	}
	unextended := f.chain("unextended")
	f.rule(chain, plain.protocol, isNoExtension(), goTo(unextended))
	f.rule(unextended, plain.isUDPTo(dhcpv6Server, dhcpv6Server), plain.bytes(udpHeader, 1), differs(relayReply), leave())
	f.dropRolesIPv6(unextended, plain)
	f.rule(unextended, f.has(nextHeader, unix.IPPROTO_ICMPV6, 255), goTo(f.neighborDiscovery()))

	// Fragments and MLD have one extension header of 8 bytes.
	isFragment := f.has(nextHeader, unix.IPPROTO_FRAGMENT)
	once := f.upperLayerAt(afterIPv6, afterIPv6+8)
	f.rule(chain, isFragment, f.at(afterIPv6+2, 2), anyBit(0xff, 0xf8), leave())
	extendedOnce := f.extended("extended-once", once)
	f.rule(chain, isFragment, once.protocol, isNoExtension(), goTo(extendedOnce))
	f.rule(chain, f.has(nextHeader, unix.IPPROTO_HOPOPTS), f.has(afterIPv6+1, 0), once.protocol, isNoExtension(),
		goTo(extendedOnce))
	// The kernel finds the end of any other headers, but only in a frame that it has recorded as untagged IPv6. A fragment
	// could end there, and leave the next header to another one.
	if f.payload == untaggedPayload {
		f.rule(chain, part{&expr.Exthdr{DestRegister: register, Type: unix.IPPROTO_FRAGMENT, Len: 1, Op: expr.ExthdrOpIpv6}},
			f.drop(traffic.Uncheckable))
		parsed := upperLayer{part{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register}}, header}
		f.rule(chain, etherType(unix.ETH_P_IPV6), parsed.protocol, isNoExtension(), goTo(f.extended("extended", parsed)))
	}
	f.rule(chain, f.drop(traffic.Uncheckable))
	return chain
}

// extended checks what follows extension headers. Linux puts no neighbor discovery there.
func (f frames) extended(name string, u upperLayer) *nftables.Chain {
	chain := f.chain(name)
	f.rule(chain, u.isType(unix.IPPROTO_ICMPV6, routerSolicitation, redirect), f.drop(traffic.Uncheckable))
	f.dropRolesIPv6(chain, u)
	return chain
}

func (f frames) dropRolesIPv6(chain *nftables.Chain, u upperLayer) {
	const multicastRouterAdvertisement = 151
	if !f.restrictsRoles() {
		return
	}
	f.rule(chain, u.isUDPTo(dhcpv6Client, dhcpv6Server), f.drop(traffic.DHCPServer))
	for _, kind := range []byte{multicastQuery, multicastRouterAdvertisement} {
		f.rule(chain, u.isType(unix.IPPROTO_ICMPV6, kind, kind), f.drop(traffic.MulticastQuery))
	}
	f.dropRouterProtocols(chain, u)
}
