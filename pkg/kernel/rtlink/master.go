// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"fmt"
	"maps"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// SetMaster makes a link a port of a bond, bridge or VRF. The error is or wraps the kernel's error.
func (c *Conn) SetMaster(index, master int) error {
	req, _ := linkRequest(unix.RTM_NEWLINK, unix.NLM_F_ACK, index)
	req.AddData(nl.NewRtAttr(unix.IFLA_MASTER, nl.Uint32Attr(uint32(master))))
	_, err := c.execute(req, 0)
	return err
}

// SetActiveMember chooses the active member of an active-backup bond. The error is or wraps the kernel's error.
func (c *Conn) SetActiveMember(bond, member int) error {
	req, _ := linkRequest(unix.RTM_NEWLINK, unix.NLM_F_ACK, bond)
	info := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	info.AddRtAttr(nl.IFLA_INFO_KIND, nl.NonZeroTerminated("bond"))
	info.AddRtAttr(nl.IFLA_INFO_DATA, nil).AddRtAttr(nl.IFLA_BOND_ACTIVE_SLAVE, nl.Uint32Attr(uint32(member)))
	req.AddData(info)
	_, err := c.execute(req, 0)
	return err
}

// PortAttributes returns the attributes that a link has as a port of its master (IFLA_INFO_SLAVE_DATA), by type.
func (c *Conn) PortAttributes(index int) (map[uint16][]byte, error) {
	msg, err := c.linkMessage(index, extSkipStats)
	if err != nil {
		return nil, err
	}
	return maps.Collect(Walk(linkInfo(msg)[unix.IFLA_INFO_SLAVE_DATA])), nil
}

// PeerPort returns the kind of the master and the [Conn.PortAttributes] of a veth's peer in another namespace. The kind
// is empty if the peer has no master.
func (c *Conn) PeerPort(veth *netlink.LinkAttrs) (kind string, attrs map[uint16][]byte, _ error) {
	msg, err := c.linkMessage(veth.ParentIndex, extSkipStats,
		nl.NewRtAttr(unix.IFLA_TARGET_NETNSID, nl.Uint32Attr(uint32(veth.NetNsID))))
	if err != nil {
		return "", nil, fmt.Errorf("read the peer of %s in %s: %w", veth.Name, c.netns, err)
	}
	info := linkInfo(msg)
	return unix.ByteSliceToString(info[unix.IFLA_INFO_SLAVE_KIND]), maps.Collect(Walk(info[unix.IFLA_INFO_SLAVE_DATA])), nil
}

// linkInfo returns the attributes within IFLA_LINKINFO of a link's message.
func linkInfo(msg []byte) map[uint16][]byte {
	return maps.Collect(Walk(maps.Collect(Walk(msg[unix.SizeofIfInfomsg:]))[unix.IFLA_LINKINFO]))
}
