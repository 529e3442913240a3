// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package bridgeport reads and sets the VLANs, flags and source address check of a Linux bridge's port. Each request
// concerns one port, so its cost does not grow with the node's interfaces. The kernel removes all of these settings
// together with the port's interface.
package bridgeport

import (
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/rtlink"
)

// Port is an interface that is a port of a bridge.
type Port struct {
	Conn  *rtlink.Conn
	Index int
}

// Flags are the options of a port that bridge(8) calls isolated and hairpin.
type Flags struct{ Isolated, Hairpin bool }

// Spanning tree states of linux/if_bridge.h. A port without a carrier is disabled.
const (
	stateDisabled   = 0
	stateForwarding = 3
)

// Flags returns the port's flags, and whether the spanning tree protocol keeps the port from forwarding.
func (p Port) Flags() (flags Flags, blocked bool, err error) {
	attrs, err := p.Conn.PortAttributes(p.Index)
	is := func(attr uint16, value byte) bool { return len(attrs[attr]) == 1 && attrs[attr][0] == value }
	return Flags{Isolated: is(unix.IFLA_BRPORT_ISOLATED, 1), Hairpin: is(unix.IFLA_BRPORT_MODE, 1)},
		!is(unix.IFLA_BRPORT_STATE, stateForwarding) && !is(unix.IFLA_BRPORT_STATE, stateDisabled), err
}

// SetFlags sets the port's flags.
func (p Port) SetFlags(flags Flags) error {
	info := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	data := info.AddRtAttr(unix.IFLA_INFO_SLAVE_DATA, nil)
	data.AddRtAttr(unix.IFLA_BRPORT_ISOLATED, boolAttr(flags.Isolated))
	data.AddRtAttr(unix.IFLA_BRPORT_MODE, boolAttr(flags.Hairpin))
	return changeLink(p.Conn, p.Index, info)
}

// EnableVLANFiltering makes a bridge enforce the VLANs of its ports.
func EnableVLANFiltering(c *rtlink.Conn, bridge int) error {
	info := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	info.AddRtAttr(unix.IFLA_INFO_KIND, nl.NonZeroTerminated("bridge"))
	info.AddRtAttr(unix.IFLA_INFO_DATA, nil).AddRtAttr(unix.IFLA_BR_VLAN_FILTERING, boolAttr(true))
	return changeLink(c, bridge, info)
}

func changeLink(c *rtlink.Conn, index int, info *nl.RtAttr) error {
	header := nl.NewIfInfomsg(unix.AF_UNSPEC)
	header.Index = int32(index)
	return c.Request(unix.RTM_NEWLINK, 0, header, info)
}

func boolAttr(on bool) []byte {
	if on {
		return []byte{1}
	}
	return []byte{0}
}
