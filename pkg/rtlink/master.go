// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package rtlink

import (
	"maps"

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
	info := maps.Collect(Walk(msg[unix.SizeofIfInfomsg:]))[unix.IFLA_LINKINFO]
	return maps.Collect(Walk(maps.Collect(Walk(info))[unix.IFLA_INFO_SLAVE_DATA])), nil
}
