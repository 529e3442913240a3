// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/traffic"
)

// Offsets in an Ethernet frame.
const (
	sourceMAC       = 6
	untaggedPayload = 14
	taggedPayload   = 18
)

// frames builds the rules of [Sources]. They read fixed offsets of the frame itself, because a packet socket also
// chooses the protocol that the kernel records for its frames. A frame passes unless a rule drops it.
type frames struct {
	*builder
	Sources
	// payload is the offset of what follows the EtherType.
	payload uint32
	// former is true for a pod that has started with the rules of release 0.11.0.
	former bool
}

// withFormerRules leaves out the checks that a running pod has not had. Its network could not allow what they drop when
// the pod joined it.
func (f frames) withFormerRules() frames {
	f.former = true
	f.Addresses = slices.Concat(f.Addresses, f.Former)
	f.IPv4.OnlyOwn, f.IPv6.OnlyOwn = f.IPv4.OnlyOwn && f.IPv4.Assigned, f.IPv6.OnlyOwn && f.IPv6.Assigned
	return f
}

func frameBytes(offset, length uint32) part {
	return part{&expr.Payload{DestRegister: register, Base: expr.PayloadBaseLLHeader, Offset: offset, Len: length}}
}

func masked(mask ...byte) part {
	return part{&expr.Bitwise{
		SourceRegister: register, DestRegister: register, Len: uint32(len(mask)), Mask: mask, Xor: make([]byte, len(mask)),
	}}
}

// hasRoute matches the packets of the IP stack. Without a route, the load fails.
func hasRoute() part { return part{&expr.Meta{Key: expr.MetaKeyRTCLASSID, Register: register}} }

// hasSocket matches what a program sends. Without a socket, the load fails.
func hasSocket() part { return part{&expr.Meta{Key: expr.MetaKeySKUID, Register: register}} }

// at loads the bytes at an offset in the payload.
func (f frames) at(offset, length uint32) part { return frameBytes(f.payload+offset, length) }

// has tests the bytes at an offset in the payload.
func (f frames) has(offset uint32, value ...byte) part {
	return append(f.at(offset, uint32(len(value))), equals(value...)...)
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
		if f.FollowsParent { // A packet socket's frame has no route, and the kernel's ARP has no socket.
			f.rule(hook, hasRoute(), goTo(content))
			f.rule(hook, hasSocket(), f.drop(traffic.ForeignMAC))
			f.rule(hook, f.isType(unix.ETH_P_ARP), goTo(content))
		}
		f.rule(hook, f.drop(traffic.ForeignMAC))
	}
}

// content checks what follows the MAC addresses.
func (f frames) content() *nftables.Chain {
	chain := f.chain("content")
	var forSwitch *nftables.Chain
	if !f.former {
		forSwitch = f.forSwitch()
		// IEEE 802 reserves these destinations for bridges: spanning tree, LLDP, the registration of VLANs, and more.
		f.rule(chain, frameBytes(0, 5), equals(0x01, 0x80, 0xc2, 0, 0), goTo(forSwitch))
	}
	f.rule(chain, f.isType(unix.ETH_P_IP), goTo(f.ipv4()))
	f.rule(chain, f.isType(unix.ETH_P_IPV6), goTo(f.ipv6()))
	f.rule(chain, f.isType(unix.ETH_P_ARP), goTo(f.arp()))
	tag := f.tag()
	f.rule(chain, f.isType(unix.ETH_P_8021Q), goTo(tag))
	f.rule(chain, f.isType(unix.ETH_P_8021AD), goTo(tag))
	f.rule(chain, f.etherType(), between(bigEndian(unix.ETH_P_QINQ1), bigEndian(unix.ETH_P_QINQ3)), f.drop(traffic.Uncheckable))
	// Some hosts accept IP and ARP in SNAP frames, which have a length in place of the EtherType. This also matches
	// Cisco's protocols between switches.
	f.rule(chain, f.etherType(), between(bigEndian(0), bigEndian(unix.ETH_P_802_3_MIN-1)), f.has(0, 0xaa, 0xaa, 3, 0, 0),
		f.drop(traffic.Uncheckable))
	if !f.former { // A switch also accepts these at its own address.
		f.rule(chain, f.etherType(), between(bigEndian(unix.ETH_P_PAUSE), bigEndian(unix.ETH_P_SLOW)), goTo(forSwitch))
		f.rule(chain, f.isType(unix.ETH_P_PAE), goTo(forSwitch))
	}
	return chain
}

// switchChain is the name of the untagged [frames.forSwitch]. The former rules lack it.
const switchChain = "switch-at-14"

// forSwitch checks the frames that the switch itself acts on. One of them can make it turn off the node's port.
func (f frames) forSwitch() *nftables.Chain {
	const lacp, marker = 1, 2
	chain := f.chain("switch")
	f.rule(chain, f.isType(unix.ETH_P_1588), accept())
	if f.LACP {
		f.rule(chain, f.isType(unix.ETH_P_SLOW), f.at(0, 1), between([]byte{lacp}, []byte{marker}), accept())
	}
	f.rule(chain, f.drop(traffic.SwitchProtocol))
	return chain
}

func (f frames) tag() *nftables.Chain {
	chain := f.chain("tag")
	cause := traffic.VLANTag
	if f.payload == taggedPayload { // No trunk allows a second tag.
		cause = traffic.Uncheckable
	}
	if len(f.Tags) > 0 {
		inner := frames{f.builder, Sources{MACs: f.MACs, Infrastructure: f.Infrastructure}, taggedPayload, f.former}.content()
		for _, r := range f.Tags {
			f.rule(chain, f.at(0, 2), masked(0x0f, 0xff),
				between(bigEndian(uint16(r.First)), bigEndian(uint16(r.Last))), goTo(inner))
		}
	}
	f.rule(chain, f.drop(cause))
	return chain
}

// requireOwn ends a chain with the check of the address at an offset, which may also be one of the others. The
// unspecified address is nobody's, and probes and DHCP need it.
func (f frames) requireOwn(chain *nftables.Chain, of family, offset uint32, others Elsewhere,
	cause traffic.Cause) *nftables.Chain {
	each := func(addrs []netip.Addr, verdict part) {
		for _, addr := range addrs {
			if familyOf(addr) == of {
				f.rule(chain, f.has(offset, addr.AsSlice()...), verdict)
			}
		}
	}
	eachSubnet := func(subnets []netip.Prefix, verdict part) {
		for _, subnet := range subnets {
			if r := netipx.RangeOfPrefix(subnet); familyOf(subnet.Addr()) == of {
				f.rule(chain, f.at(offset, of.key.Bytes), between(r.From().AsSlice(), r.To().AsSlice()), verdict)
			}
		}
	}
	eachID := func(ids [][8]byte) {
		for _, id := range ids {
			if of == ipv6 {
				f.rule(chain, f.has(offset+8, id[:]...), leave())
			}
		}
	}
	each(f.Addresses, leave())
	each(f.Routers, f.drop(cause))
	if (of == ipv4 && !f.IPv4.OnlyOwn) || (of == ipv6 && !f.IPv6.OnlyOwn) {
		return chain
	}
	eachID(f.InterfaceIDs)
	f.rule(chain, f.has(offset, make([]byte, of.key.Bytes)...), leave())
	eachSubnet(others.Except, f.drop(cause))
	eachSubnet(others.Subnets, leave())
	each(others.Addresses, leave())
	eachID(others.InterfaceIDs)
	f.rule(chain, f.drop(cause))
	return chain
}

func (f frames) arp() *nftables.Chain {
	const senderMAC, senderIP = 8, 14
	chain := f.chain("arp")
	sender := f.requireOwn(f.chain("arp-sender"), ipv4, senderIP, Elsewhere{}, traffic.ForeignNeighbor)
	for _, mac := range f.MACs { // Only the lengths of Ethernet and IPv4 give these offsets.
		f.rule(chain, f.has(4, 6, 4), f.has(senderMAC, mac...), goTo(sender))
	}
	if f.FollowsParent {
		f.rule(chain, hasSocket(), f.drop(traffic.ForeignNeighbor))
		f.rule(chain, f.has(4, 6, 4), goTo(sender))
	}
	f.rule(chain, f.drop(traffic.ForeignNeighbor))
	return chain
}

func (f frames) ipv4() *nftables.Chain {
	chain := f.chain("ipv4")
	f.rule(chain, f.at(ipv4Protocol, 1), differs(unix.IPPROTO_TCP), jumpTo(f.rolesIPv4()))
	if f.IPv4.Forwards {
		return chain
	}
	return f.requireOwn(chain, ipv4, ipv4.sourceOffset, f.Elsewhere, traffic.ForeignSource)
}

func (f frames) ipv6() *nftables.Chain {
	chain := f.chain("ipv6")
	f.rule(chain, f.at(nextHeader, 1), differs(unix.IPPROTO_TCP), jumpTo(f.rolesIPv6()))
	if f.IPv6.Forwards {
		return chain
	}
	return f.requireOwn(chain, ipv6, ipv6.sourceOffset, f.Elsewhere, traffic.ForeignSource)
}

// neighborDiscovery checks an ICMPv6 message with the highest hop limit. Hosts accept neighbor discovery only with it.
func (f frames) neighborDiscovery() *nftables.Chain {
	const target = afterIPv6 + 8
	chain := f.chain("discovery")
	isType := func(first, last byte) part {
		return slices.Concat(f.at(afterIPv6, 1), between([]byte{first}, []byte{last}))
	}
	if !f.Infrastructure {
		f.rule(chain, isType(routerAdvertisement, routerAdvertisement), f.drop(traffic.RouterRole))
	}
	f.rule(chain, isType(redirect, redirect), f.drop(traffic.Redirect))
	f.rule(chain, isType(neighborAdvertisement, neighborAdvertisement),
		jumpTo(f.requireOwn(f.chain("advertised"), ipv6, target, Elsewhere{}, traffic.ForeignNeighbor)))
	f.rule(chain, isType(routerSolicitation, neighborAdvertisement),
		goTo(f.requireOwn(f.chain("discovery-source"), ipv6, ipv6.sourceOffset, Elsewhere{}, traffic.ForeignNeighbor)))
	return chain
}
