// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"fmt"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// xdpHW is XDP_FLAGS_HW_MODE of linux/if_link.h, which the nl package lacks.
const xdpHW = 1 << 3

// RemoveXDP detaches a link's XDP programs in every mode. A program that is attached through a BPF link stays until its
// holder closes that link, in which case the error wraps EBUSY.
func (c *Conn) RemoveXDP(l netlink.Link) error {
	xdp := l.Attrs().Xdp
	if xdp == nil || !xdp.Attached {
		return nil
	}
	var modes []uint32
	switch xdp.AttachMode {
	case nl.XDP_ATTACHED_DRV:
		modes = []uint32{nl.XDP_FLAGS_DRV_MODE}
	case nl.XDP_ATTACHED_SKB:
		modes = []uint32{nl.XDP_FLAGS_SKB_MODE}
	case nl.XDP_ATTACHED_HW:
		modes = []uint32{xdpHW}
	default: // programs are attached in several modes, and the kernel does not report which
		modes = []uint32{nl.XDP_FLAGS_SKB_MODE, nl.XDP_FLAGS_DRV_MODE, xdpHW}
	}
	for _, mode := range modes {
		req, _ := linkRequest(unix.RTM_NEWLINK, unix.NLM_F_ACK, l.Attrs().Index)
		attr := nl.NewRtAttr(unix.IFLA_XDP|unix.NLA_F_NESTED, nil)
		attr.AddRtAttr(nl.IFLA_XDP_FD, nl.Uint32Attr(^uint32(0)))
		attr.AddRtAttr(nl.IFLA_XDP_FLAGS, nl.Uint32Attr(mode))
		req.AddData(attr)
		if _, err := c.execute(req, 0); err != nil && len(modes) == 1 {
			return fmt.Errorf("detach XDP program %d: %w", xdp.ProgId, err)
		}
	}
	return nil
}
