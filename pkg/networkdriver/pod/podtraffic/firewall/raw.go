// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"errors"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/traffic"
)

// ErrNoRawFilter is the error of [Kernel.Install] for a kernel that cannot filter the layer [Raw].
var ErrNoRawFilter = errors.New("the node's kernel lacks CONFIG_NETFILTER_EGRESS or CONFIG_IP_ROUTE_CLASSID")

// buildRaw drops the IP packets that the IP stack, and so the layer IP, has not seen. NET_RAW can set a packet's mark
// and priority, but it cannot give a packet socket's frame a route.
func (b *builder) buildRaw() {
	f := frames{builder: b, payload: untaggedPayload}
	hook := b.AddChain(&nftables.Chain{
		Table: b.table, Name: "send", Device: b.t.Interface, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookEgress, Priority: nftables.ChainPriorityFilter,
		Policy: ptr.To(nftables.ChainPolicyAccept),
	})
	b.rule(hook, hasRoute(), accept())
	// The layer Bridge has checked the frames of a guest.
	b.rule(hook, part{&expr.Meta{Key: expr.MetaKeyPKTTYPE, Register: register}}, differs(unix.PACKET_HOST), accept())

	// Every policy allows these, and the agent's probes, announcements and DHCP come from packet sockets.
	const afterHopByHop = afterIPv6 + 8
	isIPv4, isIPv6 := f.isType(unix.ETH_P_IP), f.isType(unix.ETH_P_IPV6)
	isICMPType := func(offset uint32, first, last byte) part {
		return append(f.at(offset, 1), between([]byte{first}, []byte{last})...)
	}
	b.rule(hook, isIPv4, f.has(ipv4Protocol, unix.IPPROTO_IGMP), accept())
	b.rule(hook, isIPv6, f.has(nextHeader, unix.IPPROTO_ICMPV6), isICMPType(afterIPv6, 130, 136), accept())
	for _, mld := range []part{isICMPType(afterHopByHop, 130, 132), isICMPType(afterHopByHop, 143, 143)} {
		b.rule(hook, isIPv6, f.has(nextHeader, unix.IPPROTO_HOPOPTS), f.has(afterIPv6, unix.IPPROTO_ICMPV6, 0), mld, accept())
	}
	if b.t.UsesDHCP {
		b.rule(hook, isIPv4, f.has(0, ipv4WithoutOptions), f.has(ipv4Protocol, unix.IPPROTO_UDP),
			f.at(ipv4Fragment, 2), masked(0x3f, 0xff), equals(0, 0),
			f.has(afterIPv4, 0, dhcpClient, 0, dhcpServer), accept())
	}

	// Tags and SNAP headers can hide IP.
	refuse := b.drop(traffic.PolicyPacketSocket)
	for _, number := range []uint16{unix.ETH_P_IP, unix.ETH_P_IPV6, unix.ETH_P_8021Q, unix.ETH_P_8021AD} {
		b.rule(hook, f.isType(number), refuse)
	}
	b.rule(hook, f.etherType(), between(bigEndian(unix.ETH_P_QINQ1), bigEndian(unix.ETH_P_QINQ3)), refuse)
	b.rule(hook, f.etherType(), between(bigEndian(0), bigEndian(unix.ETH_P_802_3_MIN-1)), f.has(0, 0xaa, 0xaa, 3, 0, 0),
		refuse)
}
