// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodepath

// This file takes the place of ARP and neighbor discovery between the node and its pods. Linux cannot limit whom a link
// answers: it would also answer the probes of the node's own DHCP client. In IPv6, it answers only for the link's own
// addresses.

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// neighbors maps IP addresses to MAC addresses. With a nil value, an entry stays as it is.
type neighbors map[netip.Addr]net.HardwareAddr

// keep makes these the only permanent entries on a link that have the mark, which is a neighbor flag or 0.
func (wanted neighbors) keep(h *rtlink.Conn, link, mark int) error {
	list, err := h.Neighbors(link)
	if err != nil {
		return err
	}
	change := func(request, flags uint16, addr netip.Addr, mac net.HardwareAddr) {
		header := &netlink.Ndmsg{Family: uint8(nl.GetIPFamily(addr.AsSlice())), Index: uint32(link),
			State: netlink.NUD_PERMANENT, Flags: uint8(mark)}
		if failure := h.Request(request, flags, header,
			nl.NewRtAttr(netlink.NDA_DST, addr.AsSlice()), nl.NewRtAttr(netlink.NDA_LLADDR, mac)); failure != nil {
			err = fmt.Errorf("the agent cannot change a neighbor entry: %w", failure)
		}
	}
	present := neighbors{}
	for _, n := range list {
		if n.State&netlink.NUD_PERMANENT == 0 || n.Flags&mark != mark {
			continue
		}
		addr, _ := netipx.FromStdIP(n.IP)
		present[addr] = n.HardwareAddr
		if _, isWanted := wanted[addr]; !isWanted {
			change(unix.RTM_DELNEIGH, 0, addr, n.HardwareAddr)
		}
	}
	for addr, mac := range wanted {
		if mac != nil && !bytes.Equal(mac, present[addr]) {
			change(unix.RTM_NEWNEIGH, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, addr, mac)
		}
	}
	return err
}

// keepInPod points the pod's entries for the node at the node's link, which is nil if the pod has no path. It returns
// the pod's MAC address, or nil if the device is not in the pod.
func (r *Reconciler) keepInPod(p *pod, nodeLink netlink.Link) (net.HardwareAddr, error) {
	if p.Attachment == nil || p.Attachment.Moved {
		return nil, nil
	}
	h, err := rtlink.DialPath(r.Logger, p.Attachment.NetNS)
	if errors.Is(err, netnamespace.ErrNone) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer h.Close()
	link, err := h.ByIndex(p.Attachment.IfIndex)
	if link == nil || !p.PreparedDevice.Link().Matches(link) {
		return nil, err
	}
	wanted := neighbors{}
	for _, path := range p.paths {
		for _, from := range path.from {
			wanted[from] = nodeLink.Attrs().HardwareAddr
		}
	}
	// The flag tells these entries from the pod's own.
	return link.Attrs().HardwareAddr, wanted.keep(h, link.Attrs().Index, netlink.NTF_EXT_LEARNED)
}
