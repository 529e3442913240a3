// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// SetIPvlanMode sets the mode of an ipvlan link and clears the flags private and vepa. The kernel applies both to all
// ipvlan links of the same lower link. The error is or wraps the kernel's error.
func (c *Conn) SetIPvlanMode(index int, mode netlink.IPVlanMode) error {
	req, _ := linkRequest(unix.RTM_NEWLINK, unix.NLM_F_ACK, index)
	info := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	info.AddRtAttr(nl.IFLA_INFO_KIND, nl.NonZeroTerminated("ipvlan"))
	data := info.AddRtAttr(nl.IFLA_INFO_DATA, nil)
	data.AddRtAttr(nl.IFLA_IPVLAN_MODE, nl.Uint16Attr(uint16(mode)))
	data.AddRtAttr(nl.IFLA_IPVLAN_FLAG, nl.Uint16Attr(uint16(netlink.IPVLAN_FLAG_BRIDGE)))
	req.AddData(info)
	_, err := c.execute(req, 0)
	return err
}
