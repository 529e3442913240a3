// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package bridgeport reads and sets the VLANs, flags and source address check of a Linux bridge's port. Each request
// concerns one port, so its cost does not grow with the node's interfaces. The kernel removes all of these settings
// together with the port's interface.
package bridgeport

import (
	"bytes"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// Port is an interface that is a port of a bridge.
type Port struct {
	Conn  *rtlink.Conn
	Index int
}

// Flags are the options of a port that bridge(8) calls isolated and hairpin.
type Flags struct{ Isolated, Hairpin bool }

// State is a port's state in the spanning tree. Without that protocol, a port forwards as soon as it has a carrier.
type State byte

// The states of linux/if_bridge.h. A new port listens and learns for one forward delay each, and then forwards.
const (
	Disabled State = iota
	Listening
	Learning
	Forwarding
	Blocking
)

// IsCutOff reports whether a port in this state passes no frames, and is not about to.
func (s State) IsCutOff() bool { return s == Blocking || s == Disabled }

func stateOf(attrs map[uint16][]byte) State {
	if state := attrs[unix.IFLA_BRPORT_STATE]; len(state) == 1 {
		return State(state[0])
	}
	return Disabled
}

// Flags returns the port's flags and its state.
func (p Port) Flags() (Flags, State, error) {
	attrs, err := p.Conn.PortAttributes(p.Index)
	isSet := func(attr uint16) bool { return len(attrs[attr]) == 1 && attrs[attr][0] == 1 }
	return Flags{Isolated: isSet(unix.IFLA_BRPORT_ISOLATED), Hairpin: isSet(unix.IFLA_BRPORT_MODE)}, stateOf(attrs), err
}

// Obstacle returns the option of "bridge link set" without which a port with these flags exchanges no frames with this
// port, or "". It also returns this port's state.
func (p Port) Obstacle(other Flags) (option string, _ State, _ error) {
	attrs, err := p.Conn.PortAttributes(p.Index)
	is := func(attr uint16, on bool) bool { return bytes.Equal(attrs[attr], boolAttr(on)) }
	switch {
	case other.Isolated && is(unix.IFLA_BRPORT_ISOLATED, true):
		option = "isolated off"
	case is(unix.IFLA_BRPORT_BCAST_FLOOD, false) && is(unix.IFLA_BRPORT_NEIGH_SUPPRESS, false): // ARP fails.
		option = "bcast_flood on"
	}
	return option, stateOf(attrs), err
}

// StateBehind returns the state of the port that a pod's interface leads to. It returns [Forwarding] unless the
// interface is a veth whose peer is a port of a bridge in another network namespace.
func StateBehind(pod *rtlink.Conn, link netlink.Link) (State, error) {
	if link.Type() != "veth" || link.Attrs().NetNsID < 0 {
		return Forwarding, nil
	}
	master, attrs, err := pod.PeerPort(link.Attrs())
	if master != "bridge" {
		return Forwarding, err
	}
	return stateOf(attrs), nil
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
