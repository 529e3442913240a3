// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

const (
	// maxMTU is far above the MTU of any card, and low enough that arithmetic on it cannot overflow.
	maxMTU = 1 << 24
	// maxAltNames exceeds the number of alternative names that any tool assigns.
	maxAltNames = 64
	// Only the GUID at the end of an IPoIB address can be set (ipoib_check_lladdr). The queue pair number at its start
	// changes when the link is recreated.
	ipoibAddrLen, ipoibGUIDOffset = 20, 12
)

// State holds the properties of a NIC that a pod can change and that are restored on the host. Its JSON form is stored
// in claim statuses and in the CNI plugin's files. Fields can be added: a missing field is unknown, and the property
// stays unchanged.
type State struct {
	// Name is the interface name on the host.
	Name string `json:"name,omitempty"`
	// AltNames are the alternative names, which a link keeps when it moves.
	AltNames []string `json:"altNames,omitempty"`
	// Alias is the link's free-form description (IFLA_IFALIAS), and Group is its link group.
	Alias *string `json:"alias,omitempty"`
	Group *uint32 `json:"group,omitempty"`
	// MTU is in bytes, or 0 if unknown.
	MTU int `json:"mtu,omitempty"`
	// MAC is the hardware address in colon notation, or empty if unknown.
	MAC string `json:"mac,omitempty"`
	// TxQLen is the length of the transmit queue in packets.
	TxQLen *uint32 `json:"txQueueLen,omitempty"`
	// Sizes are the GSO and GRO limits.
	Sizes rtlink.Sizes `json:"sizes,omitzero"`
	// Up, Promisc, AllMulti and NoARP are the administrative flags. They do not depend on the carrier.
	Up       bool `json:"up,omitempty"`
	Promisc  bool `json:"promisc,omitempty"`
	AllMulti bool `json:"allMulticast,omitempty"`
	NoARP    bool `json:"noARP,omitempty"`
	// XDP is the ID of the XDP program that the host runs on the link, or 0.
	XDP uint32 `json:"xdpProgram,omitempty"`
}

// Read returns the current state of a link.
func Read(link netlink.Link) State {
	attrs := link.Attrs()
	alias := attrs.Alias
	group := attrs.Group
	txQLen := uint32(attrs.TxQLen)
	s := State{
		Name: attrs.Name, AltNames: attrs.AltNames, Alias: &alias, Group: &group, MTU: attrs.MTU,
		MAC: attrs.HardwareAddr.String(), TxQLen: &txQLen,
		Sizes: rtlink.Sizes{
			GSO: attrs.GSOMaxSize, GSOSegs: attrs.GSOMaxSegs, GRO: attrs.GROMaxSize,
			GSOIPv4: attrs.GSOIPv4MaxSize, GROIPv4: attrs.GROIPv4MaxSize,
		},
		Up:       attrs.RawFlags&unix.IFF_UP != 0,
		Promisc:  attrs.RawFlags&unix.IFF_PROMISC != 0,
		AllMulti: attrs.RawFlags&unix.IFF_ALLMULTI != 0,
		NoARP:    attrs.RawFlags&unix.IFF_NOARP != 0,
	}
	if attrs.Xdp != nil && attrs.Xdp.Attached {
		s.XDP = attrs.Xdp.ProgId
	}
	return s
}

// Validate rejects values that the kernel could not have reported, because a state may come from a file or a claim that
// others can write. An empty name is valid, for a device without a link. The error names the field.
func (s State) Validate() error {
	if s.Name != "" {
		if err := ValidateName(s.Name); err != nil {
			return fmt.Errorf("name: %w", err)
		}
	}
	switch {
	case s.MTU < 0 || s.MTU > maxMTU:
		return fmt.Errorf("mtu: %d is not in 0..%d", s.MTU, maxMTU)
	case s.Alias != nil && len(*s.Alias) > MaxAliasLen:
		return fmt.Errorf("alias: %d bytes are more than %d", len(*s.Alias), MaxAliasLen)
	case s.Sizes.Max() > maxMTU:
		return fmt.Errorf("sizes: %d is not in 0..%d", s.Sizes.Max(), maxMTU)
	case len(s.AltNames) > maxAltNames:
		return fmt.Errorf("altNames: %d are more than %d", len(s.AltNames), maxAltNames)
	}
	if _, err := net.ParseMAC(s.MAC); s.MAC != "" && err != nil {
		return fmt.Errorf("mac: %.64q is not a hardware address", s.MAC)
	}
	for i, name := range s.AltNames {
		if err := ValidateAltName(name); err != nil {
			return fmt.Errorf("altNames[%d]: %w", i, err)
		}
	}
	return nil
}

// stateFlags are the link flags that are restored.
const stateFlags = unix.IFF_UP | unix.IFF_PROMISC | unix.IFF_ALLMULTI | unix.IFF_NOARP

func (s State) flags() (flags uint32) {
	for _, f := range []struct {
		set  bool
		flag uint32
	}{{s.Up, unix.IFF_UP}, {s.Promisc, unix.IFF_PROMISC}, {s.AllMulti, unix.IFF_ALLMULTI}, {s.NoARP, unix.IFF_NOARP}} {
		if f.set {
			flags |= f.flag
		}
	}
	return flags
}

// Difference returns the change that gives a link the wanted state, except for its names and its XDP program.
func Difference(link netlink.Link, want State) rtlink.Change {
	attrs := link.Attrs()
	var ch rtlink.Change
	if want.MTU > 0 && attrs.MTU != want.MTU {
		ch.MTU = want.MTU
	}
	mac, err := net.ParseMAC(want.MAC)
	if len(mac) == ipoibAddrLen && len(attrs.HardwareAddr) == ipoibAddrLen {
		copy(mac, attrs.HardwareAddr[:ipoibGUIDOffset])
	}
	if err == nil && len(mac) == len(attrs.HardwareAddr) && !slices.Equal(mac, attrs.HardwareAddr) {
		ch.MAC = mac
	}
	if want.Alias != nil && attrs.Alias != *want.Alias {
		ch.Alias = want.Alias
	}
	if want.Group != nil && attrs.Group != *want.Group {
		ch.Group = want.Group
	}
	if want.TxQLen != nil && attrs.TxQLen != int(*want.TxQLen) {
		ch.TxQLen = want.TxQLen
	}
	if want.Sizes.Differ(Read(link).Sizes) {
		ch.Sizes = want.Sizes
	}
	ch.Flags = want.flags()
	ch.Mask = (ch.Flags ^ attrs.RawFlags) & stateFlags
	return ch
}
