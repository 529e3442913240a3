// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnet

import (
	"cmp"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// DefaultLinks returns the lowest metric of the default routes, and the indexes of their interfaces. It ignores
// policy tables, and considers IPv6 only on a node without an IPv4 default route.
func DefaultLinks(conn *rtlink.Conn) (indexes []int, metric uint32, _ error) {
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		hops, err := dumpRoutes(conn, family, defaultHops)
		if err != nil {
			return nil, 0, err
		}
		slices.SortFunc(hops, func(a, b hop) int { return cmp.Compare(a.metric, b.metric) })
		for _, h := range hops {
			if h.metric == hops[0].metric && !slices.Contains(indexes, h.index) {
				indexes = append(indexes, h.index)
			}
		}
		if len(indexes) > 0 {
			return indexes, hops[0].metric, nil
		}
	}
	return nil, 0, nil
}

// hop is an outgoing interface of a default route.
type hop struct {
	index  int
	metric uint32
}

func defaultHops(msg []byte) (hops []hop, _ error) {
	routes, err := defaultRoutes(msg)
	if len(routes) == 0 || routes[0].Policy {
		return nil, err
	}
	var metric uint32
	for attr, value := range rtlink.Walk(msg[unix.SizeofRtMsg:]) {
		if attr == unix.RTA_PRIORITY && len(value) >= 4 {
			metric = nl.NativeEndian().Uint32(value)
		}
	}
	for _, r := range routes {
		hops = append(hops, hop{r.Index, metric})
	}
	return hops, nil
}
