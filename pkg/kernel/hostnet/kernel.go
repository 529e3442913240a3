// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnet

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// Kernel is the [Source] that reads the network namespace of an rtnetlink connection.
type Kernel struct{ *rtlink.Conn }

// Links implements [Source].
func (k Kernel) Links() ([]Link, error) { return rtlink.Links(k.Conn, linkOf) }

// linkOf decodes only the attributes of [Link], for speed: a node has a link for each pod, and a claim waits while all
// of them are read.
func linkOf(msg []byte) (Link, error) {
	if len(msg) < unix.SizeofIfInfomsg {
		return Link{}, fmt.Errorf("link message of %d bytes", len(msg))
	}
	l := Link{Index: int(nl.DeserializeIfInfomsg(msg).Index)}
	// IFLA_LINK of a veth or netkit device is its peer, not a lower device. With a namespace ID, IFLA_LINK is an index
	// in another namespace.
	below := true
	for attr, value := range rtlink.Walk(msg[unix.SizeofIfInfomsg:]) {
		switch {
		case attr == unix.IFLA_IFNAME:
			l.Name = unix.ByteSliceToString(value)
		case attr == unix.IFLA_PROP_LIST:
			for property, name := range rtlink.Walk(value) {
				if property == unix.IFLA_ALT_IFNAME {
					l.AltNames += string(name)
				}
			}
		case attr == unix.IFLA_MASTER && len(value) >= 4:
			l.Master = int(nl.NativeEndian().Uint32(value))
		case attr == unix.IFLA_LINK && len(value) >= 4:
			l.Lower = int(nl.NativeEndian().Uint32(value))
		case attr == unix.IFLA_LINK_NETNSID, attr == unix.IFLA_LINKINFO && HasPeer(value):
			below = false
		}
	}
	if !below || l.Lower == l.Index {
		l.Lower = 0
	}
	return l, nil
}

// HasPeer reports whether IFLA_LINKINFO is that of a link whose IFLA_LINK names its peer and not a lower device.
func HasPeer(linkInfo []byte) bool {
	for attr, value := range rtlink.Walk(linkInfo) {
		if attr == unix.IFLA_INFO_KIND {
			kind := unix.ByteSliceToString(value)
			return kind == "veth" || kind == "netkit"
		}
	}
	return false
}

// DefaultRoutes implements [Source].
func (k Kernel) DefaultRoutes() ([]DefaultRoute, error) {
	var routes []DefaultRoute
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		found, err := dumpRoutes(k.Conn, family, defaultRoutes)
		if err != nil {
			return nil, err
		}
		routes = append(routes, found...)
	}
	return routes, nil
}

func dumpRoutes[T any](conn *rtlink.Conn, family uint8, parse func([]byte) ([]T, error)) ([]T, error) {
	header := nl.NewRtMsg()
	header.Family = family
	found, err := rtlink.Dump(conn, unix.RTM_GETROUTE, unix.RTM_NEWROUTE, parse, header)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT) { // a kernel without IPv6
		return nil, nil
	}
	return found, err
}

// defaultRoutes returns the outgoing interfaces of a route if it is a default route. It rejects other routes by their
// header alone, because a node may have very many.
func defaultRoutes(msg []byte) ([]DefaultRoute, error) {
	if len(msg) < unix.SizeofRtMsg {
		return nil, fmt.Errorf("route message of %d bytes", len(msg))
	}
	route := nl.DeserializeRtMsg(msg)
	if route.Dst_len != 0 || route.Type != unix.RTN_UNICAST || route.Flags&unix.RTM_F_CLONED != 0 {
		return nil, nil
	}
	attrs, err := rtlink.Attributes(msg[unix.SizeofRtMsg:])
	if err != nil {
		return nil, err
	}
	var indexes []int
	table := uint32(route.Table)
	for _, a := range attrs {
		switch a.Attr.Type {
		case unix.RTA_TABLE: // a large table number does not fit into the header
			if len(a.Value) >= 4 {
				table = nl.NativeEndian().Uint32(a.Value)
			}
		case unix.RTA_OIF:
			if len(a.Value) >= 4 {
				indexes = append(indexes, int(nl.NativeEndian().Uint32(a.Value)))
			}
		case unix.RTA_MULTIPATH:
			for rest := a.Value; len(rest) >= unix.SizeofRtNexthop; {
				hop := nl.DeserializeRtNexthop(rest)
				indexes = append(indexes, int(hop.Ifindex))
				length := (int(hop.RtNexthop.Len) + unix.NLMSG_ALIGNTO - 1) &^ (unix.NLMSG_ALIGNTO - 1)
				if length < unix.SizeofRtNexthop || length > len(rest) {
					break
				}
				rest = rest[length:]
			}
		}
	}
	routes := make([]DefaultRoute, len(indexes))
	for i, index := range indexes {
		routes[i] = DefaultRoute{
			Index: index, Policy: table != unix.RT_TABLE_MAIN && table != unix.RT_TABLE_DEFAULT,
			Learned: route.Protocol == unix.RTPROT_RA || route.Protocol == unix.RTPROT_DHCP,
			ipv6:    route.Family == unix.AF_INET6,
		}
	}
	return routes, nil
}

// Addresses implements [Source].
func (k Kernel) Addresses() ([]Address, error) {
	found, err := k.Addrs(0)
	if err != nil {
		return nil, err
	}
	var addrs []Address
	for _, a := range found {
		if a.IPNet == nil {
			continue
		}
		if ip, ok := netip.AddrFromSlice(a.IP); ok {
			addrs = append(addrs, Address{Index: a.LinkIndex, Addr: ip.Unmap()})
		}
	}
	return addrs, nil
}
