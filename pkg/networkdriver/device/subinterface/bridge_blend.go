// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"bytes"
	"net"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// blendIn gives the host's end of a pair a MAC address and an MTU that leave the bridge's unchanged, both when the end
// joins and when it leaves. Unless an administrator has set them, a bridge takes the lowest MAC address and the lowest
// MTU of its ports. Pods that use the bridge as their gateway keep its address in their ARP caches.
func blendIn(h *rtlink.Conn, bridge *netlink.Bridge, end *netlink.LinkAttrs) error {
	links, err := h.List()
	if err != nil {
		return err
	}
	change := rtlink.Change{MTU: max(end.MTU, lowestMTU(uplinksOf(links)[bridge.Index]))}
	if end.MasterIndex != bridge.Index {
		change.MAC = commonPortMAC(bridge, links, end.HardwareAddr)
	}
	if !isOurBridge(bridge.Attrs()) {
		change.MTU = max(change.MTU, bridge.MTU)
	}
	change.MTU = min(change.MTU, maxVethMTU)
	return h.Change(end.Index, change)
}

// commonPortMAC returns the address of the driver's ports on the bridge. The first port keeps its own. Ports that
// release 0.4.0 created have different addresses, of which the bridge may have the lowest.
func commonPortMAC(bridge *netlink.Bridge, links []netlink.Link, own net.HardwareAddr) net.HardwareAddr {
	var present [][]byte
	for _, l := range links {
		a := l.Attrs()
		if a.MasterIndex == bridge.Index && strings.HasPrefix(a.Alias, aliasPrefix) && strings.HasSuffix(a.Alias, portSuffix) {
			present = append(present, a.HardwareAddr)
		}
	}
	if len(present) > 0 {
		own = slices.MinFunc(present, bytes.Compare)
	}
	return slices.MaxFunc([][]byte{own, bridge.HardwareAddr}, bytes.Compare)
}

// lowestMTU returns 0 if there are no links.
func lowestMTU(links []netlink.Link) (lowest int) {
	for _, l := range links {
		if lowest == 0 || l.Attrs().MTU < lowest {
			lowest = l.Attrs().MTU
		}
	}
	return lowest
}
