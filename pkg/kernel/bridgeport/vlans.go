// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bridgeport

import (
	"encoding/binary"
	"fmt"
	"maps"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// Membership is how a port takes part in a VLAN. Zero means that it does not.
type Membership uint8

// A membership has the highest bit, and the kernel's flags.
const (
	// Tagged passes the VLAN's frames with their tags.
	Tagged Membership = 1 << 7
	// Untagged puts the port's untagged frames into the VLAN, and removes the tag from frames that leave.
	Untagged = Tagged | kernelFlags

	kernelFlags Membership = nl.BRIDGE_VLAN_INFO_PVID | nl.BRIDGE_VLAN_INFO_UNTAGGED
)

// VLANs holds a port's membership for each VLAN ID.
type VLANs [4095]Membership

// Requests and attributes of linux/rtnetlink.h and linux/if_bridge.h.
const (
	newVLAN, deleteVLAN, getVLAN   = 112, 113, 114
	attrEntry, attrInfo, attrRange = 1, 1, 2
)

// vlanHeader is struct br_vlan_msg for the interface with this index.
type vlanHeader int

func (vlanHeader) Len() int { return 8 }

func (h vlanHeader) Serialize() []byte {
	return binary.NativeEndian.AppendUint32([]byte{unix.AF_BRIDGE, 0, 0, 0}, uint32(h))
}

// span is a range of VLANs with the same membership.
type span struct {
	first, last int
	Membership
}

// VLANs returns the port's VLANs.
func (p Port) VLANs() (*VLANs, error) {
	spans, err := rtlink.Dump(p.Conn, getVLAN, newVLAN, decodeSpans, vlanHeader(p.Index))
	if err != nil {
		return nil, fmt.Errorf("read the VLANs of a bridge port: %w", err)
	}
	vlans := &VLANs{}
	for _, s := range spans {
		for id := s.first; id <= s.last; id++ {
			vlans[id] = s.Membership
		}
	}
	return vlans, nil
}

func decodeSpans(msg []byte) (spans []span, _ error) {
	for kind, entry := range rtlink.Walk(msg[vlanHeader(0).Len():]) {
		attrs := maps.Collect(rtlink.Walk(entry))
		info := attrs[attrInfo] // struct bridge_vlan_info: flags and ID
		if kind != attrEntry || len(info) != 4 {
			continue
		}
		id := int(binary.NativeEndian.Uint16(info[2:]))
		s := span{id, id, Tagged | Membership(binary.NativeEndian.Uint16(info))&kernelFlags}
		if last := attrs[attrRange]; len(last) == 2 {
			s.last = int(binary.NativeEndian.Uint16(last))
		}
		spans = append(spans, s)
	}
	return spans, nil
}

// SetVLANs gives the port exactly these VLANs. It does not interrupt those that are right already.
func (p Port) SetVLANs(wanted *VLANs) error {
	present, err := p.VLANs()
	if err != nil {
		return err
	}
	for id := 1; id < len(wanted); id++ {
		if present[id] == wanted[id] {
			continue
		}
		first := id
		for id+1 < len(wanted) && wanted[id+1] == wanted[first] && present[id+1] != wanted[first] {
			id++
		}
		if err := p.setSpan(span{first, id, wanted[first]}); err != nil {
			return fmt.Errorf("change VLANs %d to %d of a bridge port: %w", first, id, err)
		}
	}
	return nil
}

func (p Port) setSpan(s span) error {
	entry := nl.NewRtAttr(attrEntry|unix.NLA_F_NESTED, nil)
	info := nl.BridgeVlanInfo{Flags: uint16(s.Membership & kernelFlags), Vid: uint16(s.first)}
	entry.AddRtAttr(attrInfo, info.Serialize())
	if s.last > s.first {
		entry.AddRtAttr(attrRange, nl.Uint16Attr(uint16(s.last)))
	}
	request := uint16(newVLAN)
	if s.Membership == 0 {
		request = deleteVLAN
	}
	return p.Conn.Request(request, 0, vlanHeader(p.Index), entry)
}
