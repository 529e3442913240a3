// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package packet

import (
	"encoding/binary"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// Guest returns the dummy interface that has the name, MAC address and IP addresses of the guest behind a link. It
// returns nil unless KubeVirt has made the link a port of a bridge in the pod.
func Guest(pod *rtlink.Conn, link netlink.Link) (netlink.Link, error) {
	if link.Attrs().MasterIndex == 0 {
		return nil, nil
	}
	for _, name := range kubevirt.FormerNames(link.Attrs().Name) {
		if dummy, err := pod.ByName(name); err != nil || dummy != nil {
			return dummy, err
		}
	}
	return nil, nil
}

// OpenAs is [Open] for a bridge port, on behalf of a host behind the bridge. The socket sends from that host's MAC
// address, and receives the frames for it before the bridge takes them.
func OpenAs(netns string, index int, mac net.HardwareAddr, etherType uint16, filter Filter) (*Conn, error) {
	kind := binary.BigEndian.AppendUint16(nil, etherType)
	inFrame := Filter{2 * len(mac): kind}
	for offset, bytes := range filter {
		inFrame[ethernetHeaderLen+offset] = bytes
	}
	c, err := open(netns, index, unix.SOCK_RAW, unix.ETH_P_ALL, inFrame)
	if err == nil {
		c.address.Protocol = networkOrder(etherType)
		c.headerTail = slices.Concat(mac, kind)
	}
	return c, err
}
