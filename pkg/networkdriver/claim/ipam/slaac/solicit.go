// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package slaac

import (
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
)

// solicitInterval applies only while a pod waits. The kernel doubles its own interval, so after the forward delay of
// spanning tree it would ask again only a minute after the start. It also stops at the first advertisement, even if
// that has no prefix. RFC 4861, 6.3.7, allows no shorter interval.
const solicitInterval = 4 * time.Second

// solicit sends a router solicitation (RFC 4861, 4.1). It sends none while the link-local address is tentative, because
// the kernel sends its first one right after that.
func solicit(pod *rtlink.Conn, netns string, link *netlink.LinkAttrs) error {
	addrs, err := pod.Addrs(link.Index)
	i := slices.IndexFunc(addrs, func(a netlink.Addr) bool {
		return a.IP.To4() == nil && a.IP.IsLinkLocalUnicast() && a.Flags&unix.IFA_F_TENTATIVE == 0
	})
	if err != nil || i < 0 {
		return err
	}
	conn, err := packet.Open(netns, link.Index, unix.ETH_P_IPV6)
	if err != nil {
		return err
	}
	defer conn.Close()
	const solicitation, sourceMACOption = 133, 1
	from, _ := netip.AddrFromSlice(addrs[i].IP)
	message := slices.Concat([]byte{0: solicitation, 8: sourceMACOption, 9: 1}, link.HardwareAddr)
	return conn.Send(packet.NDP(from, netip.IPv6LinkLocalAllRouters(), message))
}
