// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"log/slog"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// Master is the bond, bridge or VRF that an interface belongs to. It is zero if there is none.
type Master struct {
	Index    int
	IsBridge bool
}

// Master returns the master of the interface with the index. A missing interface has none.
func (Kernel) Master(netns string, index int) (Master, error) {
	c, err := rtlink.DialPath(slog.New(slog.DiscardHandler), netns)
	if err != nil {
		return Master{}, err
	}
	defer c.Close()
	link, err := c.ByIndex(index)
	if link == nil || link.Attrs().MasterIndex == 0 {
		return Master{}, err
	}
	master, err := c.ByIndex(link.Attrs().MasterIndex)
	if master == nil {
		return Master{}, err
	}
	return Master{master.Attrs().Index, master.Type() == "bridge"}, nil
}

// buildBridge filters the frames that enter or leave a bridge through the interface. A guest can send any frame. An
// isolated direction therefore drops what is neither IP nor ARP, which includes IP behind more VLAN tags than the
// kernel parses.
func (b *builder) buildBridge() {
	receive, send := b.portHook("receive", expr.MetaKeyIIF), b.portHook("send", expr.MetaKeyOIF)
	for _, chain := range []*nftables.Chain{receive, send} {
		b.rule(chain, etherType(unix.ETH_P_ARP), accept())
		b.rule(chain, etherType(unix.ETH_P_RARP), accept()) // QEMU announces a migrated guest with it.
	}
	b.rule(receive, b.only(ipv4), udp(dhcpServer, dhcpClient), accept())
	b.rule(receive, b.destination(ipv6), linkLocal(), udp(dhcpv6Server, dhcpv6Client), accept())
	b.rule(receive, goTo(b.inbound))

	b.acceptDHCPRequests(send)
	// A guest's packets are reassembled by now. The pod's own arrive in fragments, and only the first has the ports.
	tracked := inState(expr.CtStateBitNEW | expr.CtStateBitESTABLISHED)
	for _, f := range families {
		b.rule(send, b.only(f), laterFragment(f), tracked, accept())
	}
	b.rule(send, goTo(b.outbound))

	source := b.portHook("guest-source", expr.MetaKeyOIF)
	if b.t.CheckSource {
		b.checkGuestSource(source)
	}
}

// portHook returns a base chain whose further rules see only the frames of the interface.
func (b *builder) portHook(name string, key expr.MetaKey) *nftables.Chain {
	chain := b.hook(name)
	b.rule(chain, notIndexed(key, b.t.Index), accept())
	return chain
}

// The UDP ports of DHCP.
const dhcpServer, dhcpClient, dhcpv6Server, dhcpv6Client = 67, 68, 547, 546

func udp(from, to uint16) part {
	return slices.Concat(transport(unix.IPPROTO_UDP), header(sourcePort, 4),
		equals(slices.Concat(bigEndian(from), bigEndian(to))...))
}

// acceptDHCPRequests lets a guest get its address. It accepts no unicast, which could reach any host. A client whose
// renewal is dropped falls back to a broadcast.
func (b *builder) acceptDHCPRequests(chain *nftables.Chain) {
	allServers := netip.MustParseAddr("ff02::1:2")
	b.rule(chain, b.destination(ipv4), equals(255, 255, 255, 255), udp(dhcpClient, dhcpServer), accept())
	b.rule(chain, b.destination(ipv6), equals(allServers.AsSlice()...), udp(dhcpv6Client, dhcpv6Server), accept())
}

// laterFragment matches the fragments of a packet except for the first.
func laterFragment(f family) part {
	if f == ipv4 {
		return append(networkHeader(6, 2), anyBit(0x1f, 0xff)...)
	}
	offset := &expr.Exthdr{DestRegister: register, Type: unix.IPPROTO_FRAGMENT, Offset: 2, Len: 2, Op: expr.ExthdrOpIpv6}
	return append(part{offset}, anyBit(0xff, 0xf8)...)
}

// checkGuestSource keeps a guest from posing as a peer or as a router. Unlike a pod without NET_RAW, a guest can also
// forge ARP and neighbor discovery.
func (b *builder) checkGuestSource(chain *nftables.Chain) {
	b.rule(chain, icmpv6(routerAdvertisement, routerAdvertisement), b.drop(traffic.StrictSource))
	b.rule(chain, icmpv6(redirect, redirect), b.drop(traffic.StrictSource))
	if len(b.t.Addresses) == 0 {
		return
	}
	arpSender := append(etherType(unix.ETH_P_ARP), networkHeader(14, 4)...)
	advertised := append(icmpv6(neighborAdvertisement, neighborAdvertisement), header(8, 16)...)
	targets := b.chain("advertised")
	for _, router := range b.t.Routers {
		b.rule(targets, advertised, equals(router.AsSlice()...), b.drop(traffic.StrictSource))
	}
	b.rule(targets, advertised, linkLocal(), leave())
	for _, addr := range append([]netip.Addr{netip.IPv4Unspecified()}, b.t.Addresses...) {
		if addr.Is4() {
			b.rule(chain, arpSender, equals(addr.AsSlice()...), accept())
		} else {
			b.rule(targets, advertised, equals(addr.AsSlice()...), leave())
		}
	}
	b.rule(targets, b.drop(traffic.StrictSource))
	if b.t.hasAddress(ipv6) {
		b.rule(chain, icmpv6(neighborAdvertisement, neighborAdvertisement), jumpTo(targets))
	} else {
		b.rule(chain, b.only(ipv6), accept())
	}
	if !b.t.hasAddress(ipv4) {
		b.rule(chain, b.only(ipv4), accept())
		b.rule(chain, etherType(unix.ETH_P_ARP), accept())
	}
	for _, router := range b.t.Routers {
		b.rule(chain, b.source(ipv6), equals(router.AsSlice()...), b.drop(traffic.StrictSource))
	}
	b.acceptOwnSources(chain)
	b.acceptDHCPRequests(chain)
	b.rule(chain, etherType(unix.ETH_P_RARP), accept())
	b.rule(chain, b.drop(traffic.StrictSource))
}
