// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnet

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"net/netip"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// lastResortMetric has a lower priority than every metric that a route can be given, and is the value that routing
// daemons expect (Documentation/networking/vrf.rst in the kernel).
const lastResortMetric = 4278198272

// vrfTable returns the routing table of a VRF, or 0 (the main table) if there is no VRF. The table numbers that the
// driver chooses are higher than those that networks can name and those of single links.
func vrfTable(vrf types.VRF) int {
	if vrf.Name == "" {
		return 0
	}
	return cmp.Or(vrf.Table, 1<<30|int(crc32.ChecksumIEEE([]byte(vrf.Name))>>2))
}

// joinVRF adds a link in the pod to the VRF. Call it before the link gets addresses, which the kernel would drop.
func (m *Mover) joinVRF(pod *nic.Place, link netlink.Link, vrf types.VRF) error {
	attrs := netlink.NewLinkAttrs()
	table := vrfTable(vrf)
	attrs.Name = vrf.Name
	master, err := m.joinMaster(pod, link, &netlink.Vrf{LinkAttrs: attrs, Table: uint32(table)}, "vrf")
	if err != nil {
		return err
	}
	if found, ok := master.(*netlink.Vrf); ok && int(found.Table) != table {
		return podConflict{problem.Errorf("VRF %s has table %d in the pod, not %d", vrf.Name, found.Table, table).
			Fix("set the same interface.vrf.table in the networks that share it")}
	}
	if err := pod.Change(master.Attrs().Index, rtlink.Change{Flags: unix.IFF_UP, Mask: unix.IFF_UP}); err != nil {
		return fmt.Errorf("bring VRF %s up: %w", vrf.Name, err)
	}
	// Without these routes, a destination that the VRF does not know would be looked up in the main table.
	for _, all := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		err := pod.AddRoute(&netlink.Route{
			Dst: netipx.PrefixIPNet(netip.PrefixFrom(all, 0)), Type: unix.RTN_UNREACHABLE, Table: table,
			Priority: lastResortMetric,
		})
		if err != nil && !errors.Is(err, unix.EEXIST) && !lacksFamily(err) {
			return fmt.Errorf("add the unreachable route of VRF %s: %w", vrf.Name, err)
		}
	}
	return nil
}
