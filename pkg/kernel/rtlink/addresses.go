// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"errors"
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Addrs returns the addresses of the link with the given index, or of all links if the index is 0. They are in the
// kernel's order, in which the first IPv4 address of a subnet is its primary address. The library's method would need
// a second socket, which costs more than the list.
func (c *Conn) Addrs(index int) ([]netlink.Addr, error) {
	addrs, err := Dump(c, unix.RTM_GETADDR, unix.RTM_NEWADDR, func(msg []byte) ([]netlink.Addr, error) {
		if index != 0 && int(nl.DeserializeIfAddrmsg(msg).Index) != index {
			return nil, nil
		}
		return []netlink.Addr{decodeAddr(msg)}, nil
	}, nl.NewIfAddrmsg(unix.AF_UNSPEC))
	if err != nil {
		return nil, fmt.Errorf("list addresses of %s: %w", c.netns, err)
	}
	return addrs, nil
}

func decodeAddr(msg []byte) netlink.Addr {
	header := nl.DeserializeIfAddrmsg(msg)
	a := netlink.Addr{LinkIndex: int(header.Index), Scope: int(header.Scope)}
	var local net.IP
	for kind, value := range Walk(msg[unix.SizeofIfAddrmsg:]) {
		switch kind {
		case unix.IFA_ADDRESS:
			a.IPNet = &net.IPNet{IP: value, Mask: net.CIDRMask(int(header.Prefixlen), 8*len(value))}
		case unix.IFA_LOCAL:
			local = value
		case unix.IFA_BROADCAST:
			a.Broadcast = value
		case unix.IFA_LABEL:
			a.Label = unix.ByteSliceToString(value)
		case unix.IFA_FLAGS:
			a.Flags = int(nl.NativeEndian().Uint32(value))
		case unix.IFA_CACHEINFO:
			lifetimes := nl.DeserializeIfaCacheInfo(value)
			a.PreferedLft = int(lifetimes.Prefered)
			a.ValidLft = int(lifetimes.Valid)
		}
	}
	if local != nil && (a.IPNet == nil || !local.Equal(a.IP)) { // IFA_ADDRESS and the prefix are those of a peer.
		a.Peer = a.IPNet
		a.IPNet = &net.IPNet{IP: local, Mask: net.CIDRMask(8*len(local), 8*len(local))}
	}
	return a
}

// ReplaceAddr adds an address to a link, or updates its lifetimes if the link has it already.
func (c *Conn) ReplaceAddr(index int, addr *netlink.Addr) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.AddrReplace(byIndex(index), addr)
}

// DeleteAddr removes an address from a link. It is not an error if the link does not have the address.
func (c *Conn) DeleteAddr(index int, addr *netlink.Addr) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	if err := h.AddrDel(byIndex(index), addr); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return err
	}
	return nil
}
