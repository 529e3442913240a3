// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodepath

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// rulePriority follows the local table, which Cilium moves to 100, and precedes the rules of VPNs.
const rulePriority = 101

// routes are those of this package's table, by destination.
type routes map[netip.Addr]netlink.Route

func readRoutes(h *rtlink.Conn) (routes, error) {
	list, err := h.Routes(netlink.FAMILY_ALL, &netlink.Route{Table: linkmark.NodeTable}, netlink.RT_FILTER_TABLE)
	present := routes{}
	for _, r := range list {
		if r.Dst != nil {
			to, _ := netipx.FromStdIP(r.Dst.IP)
			present[to] = r
		}
	}
	return present, err
}

// removeRoutes deletes the routes that no segment has a path for.
func removeRoutes(h *rtlink.Conn, present routes, all segments) (err error) {
	wanted := map[netip.Addr]bool{}
	for _, s := range all {
		for _, to := range s.destinations() {
			wanted[to] = true
		}
	}
	for to, r := range present {
		if !wanted[to] {
			r.Flags = 0 // The kernel refuses the flags that it reports for a link without a carrier.
			err = errors.Join(err, h.DeleteRoute(&r))
		}
	}
	return err
}

// keep adds or corrects the route of a path.
func (present routes) keep(h *rtlink.Conn, p path, link int) error {
	if r := present[p.to]; r.LinkIndex == link && r.Src.Equal(p.from[0].AsSlice()) {
		return nil
	}
	if err := h.ReplaceRoute(&netlink.Route{
		Table: linkmark.NodeTable, Dst: netipx.AddrIPNet(p.to), Src: p.from[0].AsSlice(), LinkIndex: link,
		Scope: netlink.SCOPE_LINK, Protocol: unix.RTPROT_STATIC,
	}); err != nil {
		return fmt.Errorf("the agent cannot add a route to the node's table %d: %w", linkmark.NodeTable, err)
	}
	return nil
}

// keepRules selects the table for the node's own packets, in the families that have a path. Forwarded packets keep
// their route through the parent, where the CNI plugin masquerades them.
func keepRules(h *rtlink.Conn, all segments) error {
	wanted := map[int]bool{}
	for _, s := range all {
		wanted[netlink.FAMILY_V4] = wanted[netlink.FAMILY_V4] || s.routesTo(netip.Addr.Is4)
		wanted[netlink.FAMILY_V6] = wanted[netlink.FAMILY_V6] || s.routesTo(netip.Addr.Is6)
	}
	// A node without such pods gets no request that could fail.
	present, err := h.Rules(netlink.FAMILY_ALL)
	for _, rule := range present {
		if rule.Table == linkmark.NodeTable && !wanted[rule.Family] {
			err = errors.Join(err, h.DeleteRule(newRule(rule.Family)))
		}
	}
	own4 := newRule(netlink.FAMILY_V4)
	own6 := newRule(netlink.FAMILY_V6)
	marked := newRule(netlink.FAMILY_V4)
	own4.IifName = "lo"
	own6.IifName = "lo"
	marked.Mark = receivedMark
	marked.Mask = new(uint32(receivedMask))
	for _, rule := range []*netlink.Rule{own4, own6, marked} {
		if !wanted[rule.Family] {
			continue
		}
		if failure := h.AddRule(rule); !errors.Is(failure, unix.EEXIST) {
			err = errors.Join(err, failure)
		}
	}
	if err != nil {
		return fmt.Errorf("the agent cannot change the node's rules for table %d: %w", linkmark.NodeTable, err)
	}
	return nil
}

// newRule uses the kernel's protocol, as Cilium does, because systemd-networkd deletes all other foreign rules.
func newRule(family int) *netlink.Rule {
	rule := netlink.NewRule()
	rule.Family = family
	rule.Priority = rulePriority
	rule.Table = linkmark.NodeTable
	rule.Protocol = unix.RTPROT_KERNEL
	return rule
}
