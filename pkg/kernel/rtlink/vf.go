// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"encoding/binary"
	"net"

	"github.com/vishvananda/netlink/nl"
)

// SetVFVLAN sets a VF's VLAN ID (0 for none), priority and tag EtherType (0 for 802.1Q). It returns the kernel's error.
func (c *Conn) SetVFVLAN(pfIndex, vf, vlan, qos, proto int) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	if proto != 0 {
		return h.LinkSetVfVlanQosProto(byIndex(pfIndex), vf, vlan, qos, proto)
	}
	return h.LinkSetVfVlanQos(byIndex(pfIndex), vf, vlan, qos)
}

// SetVFMAC sets the administrative MAC address that a PF stores for a VF. An all-zero address clears it. It returns the
// kernel's error.
func (c *Conn) SetVFMAC(pfIndex, vf int, mac net.HardwareAddr) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.LinkSetVfHardwareAddr(byIndex(pfIndex), vf, mac)
}

// SetVFTrust sets whether a VF may make privileged changes, such as changing its MAC address. It returns the kernel's
// error.
func (c *Conn) SetVFTrust(pfIndex, vf int, trust bool) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.LinkSetVfTrust(byIndex(pfIndex), vf, trust)
}

// SetVFSpoofCheck sets whether a PF drops frames that a VF sends with a source MAC address other than its own. It
// returns the kernel's error.
func (c *Conn) SetVFSpoofCheck(pfIndex, vf int, check bool) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.LinkSetVfSpoofchk(byIndex(pfIndex), vf, check)
}

// SetVFLinkState sets the link state that a VF sees (IFLA_VF_LINK_STATE_AUTO and so on). It returns the kernel's error.
func (c *Conn) SetVFLinkState(pfIndex, vf int, state uint32) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.LinkSetVfState(byIndex(pfIndex), vf, state)
}

// SetVFRates sets a VF's minimum and maximum transmit rates in Mbit/s, where 0 means no limit. It returns the kernel's
// error.
func (c *Conn) SetVFRates(pfIndex, vf, minTx, maxTx int) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.LinkSetVfRate(byIndex(pfIndex), vf, minTx, maxTx)
}

// SetVFGUID sets an InfiniBand VF's port GUID and then its node GUID. It returns the kernel's error.
func (c *Conn) SetVFGUID(pfIndex, vf int, guid uint64) error {
	h, err := c.library()
	for _, which := range []int{nl.IFLA_VF_IB_PORT_GUID, nl.IFLA_VF_IB_NODE_GUID} {
		if err == nil {
			err = h.LinkSetVfGUID(byIndex(pfIndex), vf, binary.BigEndian.AppendUint64(nil, guid), which)
		}
	}
	return err
}
