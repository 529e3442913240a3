// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"net/netip"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// lastResortMetric has a lower priority than every metric that a route can be given, and is the value that routing
// daemons expect (Documentation/networking/vrf.rst in the kernel).
const lastResortMetric = 4278198272

// VRFTable returns the routing table of a VRF, or 0 (the main table) if there is no VRF. The table numbers that the
// driver chooses are higher than those that networks can name and those of single links.
func VRFTable(vrf types.VRF) int {
	if vrf.Name == "" {
		return 0
	}
	return cmp.Or(vrf.Table, 1<<30|int(crc32.ChecksumIEEE([]byte(vrf.Name))>>2))
}

// IsolateVRF adds an unreachable default route of each family to the table of a VRF. Without these routes, a
// destination that the VRF does not know would be looked up in the main table.
func IsolateVRF(pod *nic.Place, vrf types.VRF) error {
	for _, all := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		err := pod.AddRoute(&netlink.Route{
			Dst: netipx.PrefixIPNet(netip.PrefixFrom(all, 0)), Type: unix.RTN_UNREACHABLE, Table: VRFTable(vrf),
			Priority: lastResortMetric,
		})
		if err != nil && !errors.Is(err, unix.EEXIST) && !lacksFamily(err) {
			return fmt.Errorf("add the unreachable route of VRF %s: %w", vrf.Name, err)
		}
	}
	return nil
}
