// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cardmodel

import (
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// fullMember is the bit of a partition key that IPoIB always sets (ipoib_ndo_init).
const fullMember = 0x8000

// SetGUID sets a VF's node and port GUID (mlx5_ib_set_vf_guid). The VF's driver reads them only when it is bound.
func (n *Node) SetGUID(vf int, guid uint64) error {
	return n.withRTNL(func() error { return n.setGUID(vf, guid) })
}

func (n *Node) setGUID(vf int, guid uint64) error {
	if !n.Card.InfiniBand {
		return unix.EOPNOTSUPP // handle_vf_guid
	}
	if vf >= len(n.vfs) {
		return unix.EINVAL
	}
	n.vfs[vf].entry.GUID = guid
	return nil
}

func formatGUID(guid uint64) string {
	return fmt.Sprintf("%04x:%04x:%04x:%04x", guid>>48, uint16(guid>>32), uint16(guid>>16), uint16(guid))
}

// IPoIBPort returns the PF's interface as rtnetlink reports it. Its address lacks the flag for connected mode.
func (n *Node) IPoIBPort() *netlink.IPoIB {
	n.mu.Lock()
	defer n.mu.Unlock()
	address, _ := net.ParseMAC(n.pf.link.MAC)
	return &netlink.IPoIB{Pkey: 0xffff, LinkAttrs: netlink.LinkAttrs{
		Index: n.pf.link.Index, Name: n.pf.link.Name, MTU: n.pf.link.MTU, HardwareAddr: address, EncapType: "infiniband",
		ParentDevBus: "pci", ParentDev: PFAddr, RawFlags: unix.IFF_UP | unix.IFF_LOWER_UP,
	}}
}

// IPoIBChild returns the interface that ipoib_new_child_link makes of a request, after it was set up. It has a carrier
// if it is in one of the partitions that the subnet manager has given to the port.
func (n *Node) IPoIBChild(request netlink.IPoIB, partitions ...uint16) (*netlink.IPoIB, error) {
	switch {
	case request.ParentIndex != n.IPoIBPort().Index:
		return nil, unix.ENODEV
	case request.Pkey&^fullMember == 0, request.Mode != netlink.IPOIB_MODE_DATAGRAM:
		return nil, unix.EINVAL
	}
	child := request
	child.Pkey = request.Pkey | fullMember
	child.EncapType = "infiniband"
	child.RawFlags = unix.IFF_UP
	if slices.Contains(partitions, child.Pkey) {
		child.RawFlags |= unix.IFF_LOWER_UP
	}
	return &child, nil
}
