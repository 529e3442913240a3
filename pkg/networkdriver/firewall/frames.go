// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package firewall

import (
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"
)

// Offsets in an Ethernet frame.
const (
	sourceMAC       = 6
	untaggedPayload = 14
	taggedPayload   = 18
)

// frames builds the rules of [Sources]. They read only fixed offsets of the frame itself, because a packet socket also
// chooses the protocol that the kernel records for its frames. A frame passes unless a rule drops it.
type frames struct {
	*builder
	Sources
	// payload is the offset of what follows the EtherType.
	payload uint32
}

func frameBytes(offset, length uint32) part {
	return part{&expr.Payload{DestRegister: register, Base: expr.PayloadBaseLLHeader, Offset: offset, Len: length}}
}

func masked(mask ...byte) part {
	return part{&expr.Bitwise{
		SourceRegister: register, DestRegister: register, Len: uint32(len(mask)), Mask: mask, Xor: make([]byte, len(mask)),
	}}
}

func discard() part { return part{&expr.Verdict{Kind: expr.VerdictDrop}} }

// has tests the bytes at an offset in the payload.
func (f frames) has(offset uint32, value ...byte) part {
	return append(frameBytes(f.payload+offset, uint32(len(value))), equals(value...)...)
}

func (f frames) etherType() part { return frameBytes(f.payload-2, 2) }

func (f frames) isType(number uint16) part {
	return append(f.etherType(), equals(bigEndian(number)...)...)
}

func (f frames) chain(name string) *nftables.Chain {
	return f.builder.chain(fmt.Sprint(name, "-at-", f.payload))
}

// hookEgress returns a base chain for everything that the link sends.
func (c *conn) hookEgress(link string) *nftables.Chain {
	return c.AddChain(&nftables.Chain{
		Table: c.table, Name: "send-" + link, Device: link, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookEgress, Priority: nftables.ChainPriorityFilter, Policy: ptr.To(nftables.ChainPolicyAccept),
	})
}

func (f frames) hookLinks() {
	content := f.content()
	for _, link := range f.Links {
		hook := f.hookEgress(link)
		// Whatever the pod itself sends has the type PACKET_HOST. Other frames come from a guest behind a bridge, which
		// the pod cannot have created. The kernel thus exempts a guest at once, and while the agent is down.
		f.rule(hook, part{&expr.Meta{Key: expr.MetaKeyPKTTYPE, Register: register}}, differs(unix.PACKET_HOST), accept())
		for _, mac := range f.MACs {
			f.rule(hook, frameBytes(sourceMAC, 6), equals(mac...), goTo(content))
		}
		f.rule(hook, discard())
	}
}

// content checks what follows the MAC addresses.
func (f frames) content() *nftables.Chain {
	chain := f.chain("content")
	f.rule(chain, f.isType(unix.ETH_P_IP), goTo(f.ipv4()))
	f.rule(chain, f.isType(unix.ETH_P_IPV6), goTo(f.ipv6()))
	f.rule(chain, f.isType(unix.ETH_P_ARP), goTo(f.arp()))
	tag := f.tag()
	f.rule(chain, f.isType(unix.ETH_P_8021Q), goTo(tag))
	f.rule(chain, f.isType(unix.ETH_P_8021AD), goTo(tag))
	f.rule(chain, f.etherType(), between(bigEndian(unix.ETH_P_QINQ1), bigEndian(unix.ETH_P_QINQ3)), discard())
	// Some hosts accept IP and ARP in SNAP frames, which have a length in place of the EtherType.
	f.rule(chain, f.etherType(), between(bigEndian(0), bigEndian(unix.ETH_P_802_3_MIN-1)), f.has(0, 0xaa, 0xaa, 3, 0, 0),
		discard())
	return chain
}

func (f frames) tag() *nftables.Chain {
	chain := f.chain("tag")
	if len(f.Tags) > 0 {
		inner := frames{f.builder, Sources{MACs: f.MACs}, taggedPayload}.content()
		for _, r := range f.Tags {
			f.rule(chain, frameBytes(f.payload, 2), masked(0x0f, 0xff),
				between(bigEndian(uint16(r.First)), bigEndian(uint16(r.Last))), goTo(inner))
		}
	}
	f.rule(chain, discard())
	return chain
}

// requireOwn ends a chain with the check of the address at an offset. The unspecified address is nobody's, and probes
// and DHCP need it.
func (f frames) requireOwn(chain *nftables.Chain, of family, offset uint32) *nftables.Chain {
	for _, addr := range f.Addresses {
		if familyOf(addr) == of {
			f.rule(chain, f.has(offset, addr.AsSlice()...), leave())
		}
	}
	for _, addr := range f.Routers {
		if familyOf(addr) == of {
			f.rule(chain, f.has(offset, addr.AsSlice()...), discard())
		}
	}
	if of == ipv4 && !f.IPv4.OnlyOwn || of == ipv6 && !f.IPv6.OnlyOwn {
		return chain
	}
	if of == ipv6 {
		for _, id := range f.InterfaceIDs {
			f.rule(chain, f.has(offset+8, id[:]...), leave())
		}
	}
	f.rule(chain, f.has(offset, make([]byte, of.key.Bytes)...), leave())
	f.rule(chain, discard())
	return chain
}

func (f frames) arp() *nftables.Chain {
	const senderMAC, senderIP = 8, 14
	chain, sender := f.chain("arp"), f.requireOwn(f.chain("arp-sender"), ipv4, senderIP)
	for _, mac := range f.MACs { // Only the lengths of Ethernet and IPv4 give these offsets.
		f.rule(chain, f.has(4, 6, 4), f.has(senderMAC, mac...), goTo(sender))
	}
	f.rule(chain, discard())
	return chain
}

func (f frames) ipv4() *nftables.Chain {
	const (
		fragmentOffset, protocol, icmpType = 6, 9, 20
		withoutOptions                     = 0x45
		redirect, routerAdvertisement      = 5, 9
	)
	chain, icmp := f.chain("ipv4"), f.chain("icmp")
	f.rule(icmp, frameBytes(f.payload+fragmentOffset, 2), anyBit(0x1f, 0xff), leave())
	f.rule(icmp, frameBytes(f.payload, 1), differs(withoutOptions), discard()) // Options would hide the type.
	f.rule(icmp, f.has(icmpType, redirect), discard())
	f.rule(icmp, f.has(icmpType, routerAdvertisement), discard())
	f.rule(chain, f.has(protocol, unix.IPPROTO_ICMP), jumpTo(icmp))
	if f.IPv4.Forwards {
		return chain
	}
	return f.requireOwn(chain, ipv4, ipv4.sourceOffset)
}

// Offsets in an IPv6 packet without extension headers.
const nextHeader, hopLimit, afterIPv6, ndTarget = 6, 7, 40, 48

func (f frames) ipv6() *nftables.Chain {
	chain, source := f.chain("ipv6"), f.requireOwn(f.chain("ipv6-source"), ipv6, ipv6.sourceOffset)
	// Hosts accept neighbor discovery only with the highest hop limit.
	f.rule(chain, f.has(hopLimit, 255), jumpTo(f.neighborDiscovery(source)))
	if !f.IPv6.Forwards {
		f.rule(chain, goTo(source))
	}
	return chain
}

func (f frames) neighborDiscovery(source *nftables.Chain) *nftables.Chain {
	const routerSolicitation, routerAdvertisement, neighborAdvertisement, redirect = 133, 134, 136, 137
	chain, target := f.chain("discovery"), f.requireOwn(f.chain("advertised"), ipv6, ndTarget)
	isICMP := func(first, last byte) part {
		return slices.Concat(f.has(nextHeader, unix.IPPROTO_ICMPV6), frameBytes(f.payload+afterIPv6, 1),
			between([]byte{first}, []byte{last}))
	}
	f.rule(chain, isICMP(routerAdvertisement, routerAdvertisement), discard())
	f.rule(chain, isICMP(redirect, redirect), discard())
	f.rule(chain, isICMP(neighborAdvertisement, neighborAdvertisement), jumpTo(target))
	f.rule(chain, isICMP(routerSolicitation, neighborAdvertisement), goTo(source))
	// An extension header would hide the type. mDNS has this hop limit too, and sends fragments.
	f.rule(chain, f.has(nextHeader, unix.IPPROTO_FRAGMENT), f.has(afterIPv6, unix.IPPROTO_UDP), leave())
	for _, extension := range []byte{
		unix.IPPROTO_HOPOPTS, unix.IPPROTO_ROUTING, unix.IPPROTO_FRAGMENT, unix.IPPROTO_AH, unix.IPPROTO_DSTOPTS,
	} {
		f.rule(chain, f.has(nextHeader, extension), discard())
	}
	return chain
}
