// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cardmodel

import (
	"bytes"
	"encoding/binary"
	"maps"
	"net"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// extVF is RTEXT_FILTER_VF, which asks for the VF table.
const extVF = 1

// Answer implements [rtlink.Model].
func (s socket) Answer(request *nl.NetlinkRequest) (replies [][]byte, _ error) {
	body := request.Serialize()[unix.SizeofNlMsghdr:]
	err := s.withRTNL(func() (err error) {
		switch request.Type {
		case unix.RTM_GETLINK:
			replies, err = s.getLink(body)
		case unix.RTM_NEWLINK, unix.RTM_SETLINK:
			err = s.setLink(body)
		default:
			err = unix.EOPNOTSUPP
		}
		return err
	})
	return replies, err
}

func attributes(data []byte) map[uint16][]byte { return maps.Collect(rtlink.Walk(data)) }

// Dump implements [rtlink.Model]. The node has links, but no addresses, routes or rules.
func (s socket) Dump(request uint16) (replies [][]byte, _ error) {
	if request != unix.RTM_GETLINK {
		return nil, nil
	}
	err := s.withRTNL(func() error {
		for _, index := range slices.Sorted(maps.Keys(s.links)) {
			if l := s.links[index]; l.Namespace == s.namespace {
				replies = append(replies, s.linkMessage(l))
			}
		}
		return nil
	})
	return replies, err
}

func (s socket) getLink(body []byte) ([][]byte, error) {
	attrs := attributes(body[unix.SizeofIfInfomsg:])
	l := s.byIndex(nl.DeserializeIfInfomsg(body).Index)
	if name, found := attrs[unix.IFLA_IFNAME]; found {
		l = s.byName(s.namespace, unix.ByteSliceToString(name))
	}
	if l == nil {
		return nil, unix.ENODEV
	}
	message := s.linkMessage(l)
	if l == s.pf.link && binary.NativeEndian.Uint32(attrs[unix.IFLA_EXT_MASK])&extVF != 0 {
		message = append(message, s.vfTable()...)
	}
	return [][]byte{message}, nil
}

func (s socket) byIndex(index int32) *Link {
	if l := s.links[int(index)]; l != nil && l.Namespace == s.namespace {
		return l
	}
	return nil
}

// linkMessage describes an interface, as rtnl_fill_ifinfo does.
func (n *Node) linkMessage(l *Link) []byte {
	header := nl.NewIfInfomsg(unix.AF_UNSPEC)
	header.Index = int32(l.Index)
	header.Type = unix.ARPHRD_ETHER
	if l.Up {
		header.Flags |= unix.IFF_UP
	}
	if n.hasCarrier(l) {
		header.Flags |= unix.IFF_LOWER_UP | unix.IFF_RUNNING
	}
	address, _ := net.ParseMAC(l.MAC)
	attrs := []*nl.RtAttr{
		nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(l.Name)),
		nl.NewRtAttr(unix.IFLA_ADDRESS, address),
		nl.NewRtAttr(unix.IFLA_MTU, nl.Uint32Attr(uint32(l.MTU))),
		nl.NewRtAttr(unix.IFLA_TXQLEN, nl.Uint32Attr(1000)),
		nl.NewRtAttr(unix.IFLA_MASTER, nl.Uint32Attr(uint32(l.master))),
	}
	if l.Parent != "" {
		attrs = append(attrs,
			nl.NewRtAttr(unix.IFLA_PARENT_DEV_NAME, nl.ZeroTerminated(l.Parent)),
			nl.NewRtAttr(unix.IFLA_PARENT_DEV_BUS_NAME, nl.ZeroTerminated("pci")))
	}
	if n.Card.InfiniBand {
		header.Type = unix.ARPHRD_INFINIBAND
		info := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
		info.AddRtAttr(nl.IFLA_INFO_KIND, nl.ZeroTerminated("ipoib"))
		attrs = append(attrs, info)
	}
	message := slices.Clone(header.Serialize())
	for _, a := range attrs {
		message = append(message, a.Serialize()...)
	}
	return message
}

func (s socket) setLink(body []byte) error {
	header := nl.DeserializeIfInfomsg(body)
	attrs := attributes(body[unix.SizeofIfInfomsg:])
	l := s.byIndex(header.Index)
	if l == nil {
		return unix.ENODEV
	}
	if list, found := attrs[unix.IFLA_VFINFO_LIST]; found {
		return s.setVF(attributes(attributes(list)[nl.IFLA_VF_INFO]))
	}
	var ch linkChange
	if fd, found := attrs[unix.IFLA_NET_NS_FD]; found {
		ch.namespace = new(Pod)
		if int32(binary.NativeEndian.Uint32(fd)) == hostFD {
			ch.namespace = new("")
		}
	}
	if mtu, found := attrs[unix.IFLA_MTU]; found {
		ch.mtu = int(binary.NativeEndian.Uint32(mtu))
	}
	if header.Change&unix.IFF_UP != 0 {
		ch.up = new(header.Flags&unix.IFF_UP != 0)
	}
	ch.mac = net.HardwareAddr(attrs[unix.IFLA_ADDRESS]).String()
	ch.name = unix.ByteSliceToString(attrs[unix.IFLA_IFNAME])
	s.recordChange(l, ch)
	return s.change(l, ch)
}

// recordChange records the parts of a request that reach the interface's driver.
func (n *Node) recordChange(l *Link, ch linkChange) {
	isUp := l.Up
	if ch.namespace != nil && *ch.namespace != l.Namespace {
		n.record(l.Name, "move")
		isUp = false
	}
	if ch.mac != "" {
		n.record(l.Name, "mac", ch.mac)
	}
	if ch.mtu != 0 && ch.mtu != l.MTU {
		n.record(l.Name, "mtu", ch.mtu)
	}
	switch {
	case ch.up == nil || *ch.up == isUp:
	case *ch.up:
		n.record(l.Name, "up")
	default:
		n.record(l.Name, "down")
	}
}

// setVF applies the attribute of a VF's entry, as do_setvfinfo does. Each attribute is a structure of 32-bit numbers
// that starts with the VF's index.
func (n *Node) setVF(attrs map[uint16][]byte) error {
	for kind, value := range attrs {
		if kind == nl.IFLA_VF_VLAN_LIST {
			value = attributes(value)[nl.IFLA_VF_VLAN_INFO]
		}
		number := func(i int) int { return int(binary.NativeEndian.Uint32(value[4*i:])) }
		vf := number(0)
		switch kind {
		case nl.IFLA_VF_VLAN, nl.IFLA_VF_VLAN_LIST:
			qinq := kind == nl.IFLA_VF_VLAN_LIST &&
				binary.BigEndian.Uint16(value[nl.SizeofVfVlan:]) == unix.ETH_P_8021AD
			n.record("vf", vf, VLAN, number(1))
			return n.setVLAN(vf, number(1), number(2), qinq)
		case nl.IFLA_VF_MAC:
			mac := net.HardwareAddr(value[4:10])
			n.record("vf", vf, MAC, mac)
			if bytes.Equal(mac, make([]byte, len(mac))) {
				return n.setMAC(vf, "")
			}
			return n.setMAC(vf, mac.String())
		case nl.IFLA_VF_TRUST:
			n.record("vf", vf, Trust, number(1))
			return n.setTrust(vf, number(1) != 0)
		case nl.IFLA_VF_SPOOFCHK:
			n.record("vf", vf, SpoofCheck, number(1))
			return n.setSpoofCheck(vf, number(1) != 0)
		case nl.IFLA_VF_LINK_STATE:
			n.record("vf", vf, LinkState, number(1))
			return n.setLinkState(vf, uint32(number(1)))
		case nl.IFLA_VF_RATE:
			n.record("vf", vf, MinRate, number(1), MaxRate, number(2))
			return n.setRates(vf, number(1), number(2))
		case nl.IFLA_VF_IB_NODE_GUID, nl.IFLA_VF_IB_PORT_GUID:
			guid := nl.DeserializeVfGUID(value).GUID
			n.record("vf", vf, "guid", formatGUID(guid))
			return n.setGUID(vf, guid)
		}
	}
	return unix.EOPNOTSUPP
}
