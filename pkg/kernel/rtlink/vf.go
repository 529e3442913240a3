// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"encoding/binary"
	"net"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// setVF sends one attribute of a VF's entry to its PF. It returns the kernel's error.
func (c *Conn) setVF(pfIndex, kind int, value []byte) error {
	req, _ := linkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK, pfIndex)
	list := nl.NewRtAttr(unix.IFLA_VFINFO_LIST, nil)
	list.AddRtAttr(nl.IFLA_VF_INFO, nil).AddRtAttr(kind, value)
	req.AddData(list)
	_, err := c.execute(req, 0)
	return err
}

// SetVFVLAN sets a VF's VLAN ID (0 for none), priority and tag EtherType (0 for 802.1Q). It returns the kernel's error.
func (c *Conn) SetVFVLAN(pfIndex, vf, vlan, qos, proto int) error {
	tag := nl.VfVlan{Vf: uint32(vf), Vlan: uint32(vlan), Qos: uint32(qos)}
	if proto == 0 {
		return c.setVF(pfIndex, nl.IFLA_VF_VLAN, tag.Serialize())
	}
	inNetworkOrder := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, uint16(proto)))
	info := nl.VfVlanInfo{VfVlan: tag, VlanProto: inNetworkOrder}
	return c.setVF(pfIndex, nl.IFLA_VF_VLAN_LIST, nl.NewRtAttr(nl.IFLA_VF_VLAN_INFO, info.Serialize()).Serialize())
}

// SetVFMAC sets the administrative MAC address that a PF stores for a VF. An all-zero address clears it. It returns the
// kernel's error.
func (c *Conn) SetVFMAC(pfIndex, vf int, mac net.HardwareAddr) error {
	value := nl.VfMac{Vf: uint32(vf)}
	copy(value.Mac[:], mac)
	return c.setVF(pfIndex, nl.IFLA_VF_MAC, value.Serialize())
}

// SetVFTrust sets whether a VF may make privileged changes, such as changing its MAC address. It returns the kernel's
// error.
func (c *Conn) SetVFTrust(pfIndex, vf int, trust bool) error {
	return c.setVF(pfIndex, nl.IFLA_VF_TRUST, (&nl.VfTrust{Vf: uint32(vf), Setting: oneIf(trust)}).Serialize())
}

// SetVFSpoofCheck sets whether a PF drops frames that a VF sends with a source MAC address other than its own. It
// returns the kernel's error.
func (c *Conn) SetVFSpoofCheck(pfIndex, vf int, check bool) error {
	return c.setVF(pfIndex, nl.IFLA_VF_SPOOFCHK, (&nl.VfSpoofchk{Vf: uint32(vf), Setting: oneIf(check)}).Serialize())
}

func oneIf(on bool) uint32 {
	if on {
		return 1
	}
	return 0
}

// SetVFLinkState sets the link state that a VF sees (IFLA_VF_LINK_STATE_AUTO and so on). It returns the kernel's error.
func (c *Conn) SetVFLinkState(pfIndex, vf int, state uint32) error {
	return c.setVF(pfIndex, nl.IFLA_VF_LINK_STATE, (&nl.VfLinkState{Vf: uint32(vf), LinkState: state}).Serialize())
}

// SetVFRates sets a VF's minimum and maximum transmit rates in Mbit/s, where 0 means no limit. It returns the kernel's
// error.
func (c *Conn) SetVFRates(pfIndex, vf, minTx, maxTx int) error {
	value := nl.VfRate{Vf: uint32(vf), MinTxRate: uint32(minTx), MaxTxRate: uint32(maxTx)}
	return c.setVF(pfIndex, nl.IFLA_VF_RATE, value.Serialize())
}

// SetVFGUID sets an InfiniBand VF's port GUID and then its node GUID. It returns the kernel's error.
func (c *Conn) SetVFGUID(pfIndex, vf int, guid uint64) error {
	value := nl.VfGUID{Vf: uint32(vf), GUID: guid}
	if err := c.setVF(pfIndex, nl.IFLA_VF_IB_PORT_GUID, value.Serialize()); err != nil {
		return err
	}
	return c.setVF(pfIndex, nl.IFLA_VF_IB_NODE_GUID, value.Serialize())
}
