// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnet

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// Needed holds the IP addresses whose packets must reach the node when they arrive on one of its interfaces: its own
// addresses, its gateways, and what it routes through other interfaces. The zero value holds none.
type Needed struct {
	// rules are in ascending order of priority. The first ones, up to the index routed, are the destinations of routes.
	rules  []need
	routed int
}

// need says why the node needs a prefix. If why is empty, the prefix is on the interface's own L2 segment.
type need struct {
	prefix netip.Prefix
	why    string
}

// ReadNeeded reads the addresses that the node needs on an L2 segment, to which it connects through the interfaces with
// these indexes.
func ReadNeeded(conn *rtlink.Conn, segment []int) (Needed, error) {
	addrs, err := Kernel{Conn: conn}.Addresses()
	if err != nil {
		return Needed{}, err
	}
	routes, err := conn.Routes(netlink.FAMILY_ALL, &netlink.Route{}, netlink.RT_FILTER_TABLE)
	if err != nil {
		return Needed{}, err
	}
	// kube-proxy in the mode IPVS and kube-router put the addresses of Services on these interfaces. Tenants choose
	// those addresses, and must not be able to take one from a pod in that way.
	for _, name := range []string{"kube-ipvs0", "kube-dummy-if"} {
		proxy, err := conn.ByName(name)
		if err != nil {
			return Needed{}, err
		}
		if proxy != nil {
			addrs = slices.DeleteFunc(addrs, func(a Address) bool { return a.Index == proxy.Attrs().Index })
			routes = slices.DeleteFunc(routes, func(r netlink.Route) bool { return r.LinkIndex == proxy.Attrs().Index })
		}
	}
	return neededOf(addrs, routes, segment), nil
}

// neededOf takes the routes of all tables as one, because a rule can select any table. The longest prefix decides, and
// the segment wins a tie. A default route says nothing about an address, and any router can add one.
func neededOf(addrs []Address, routes []netlink.Route, segment []int) Needed {
	const isOwn = "is the node's own"
	var elsewhere, here, gateways, own []need
	for _, r := range routes {
		var to netip.Prefix
		if r.Dst != nil {
			to, _ = netipx.FromStdIPNet(r.Dst)
		}
		isSpecific := to.Bits() > 0 && !to.Addr().IsLinkLocalUnicast()
		if r.Type == unix.RTN_LOCAL && isSpecific {
			own = append(own, need{to, isOwn})
		}
		if r.Type != unix.RTN_UNICAST || r.Table == linkmark.NodeTable { // That table follows the pods' addresses.
			continue
		}
		hops := r.MultiPath
		if len(hops) == 0 {
			hops = []*netlink.NexthopInfo{{LinkIndex: r.LinkIndex, Gw: r.Gw}}
		}
		for _, hop := range hops {
			if hop.Gw != nil {
				gateways = append(gateways, need{hostPrefix(hop.Gw), "is a gateway of the node"})
			}
			if isSpecific && slices.Contains(segment, hop.LinkIndex) {
				here = append(here, need{prefix: to})
			} else if isSpecific {
				elsewhere = append(elsewhere,
					need{to, fmt.Sprintf("is in %s, which the node routes through another interface", to)})
			}
		}
	}
	for _, a := range addrs {
		own = append(own, need{hostPrefix(a.Addr.AsSlice()), isOwn})
	}
	routed := append(elsewhere, here...)
	slices.SortStableFunc(routed, func(a, b need) int { return cmp.Compare(a.prefix.Bits(), b.prefix.Bits()) })
	return Needed{slices.Concat(routed, gateways, own), len(routed)}
}

func hostPrefix(ip net.IP) netip.Prefix {
	addr, _ := netipx.FromStdIP(ip)
	return netip.PrefixFrom(addr, addr.BitLen())
}

// Why returns why the node needs the address, as a phrase that follows the address, or "" if it does not.
func (n Needed) Why(addr netip.Addr) string {
	for _, rule := range slices.Backward(n.rules) {
		if rule.prefix.Contains(addr) {
			return rule.why
		}
	}
	return ""
}

// WithoutRouted returns only the node's own addresses and its gateways.
func (n Needed) WithoutRouted() Needed { return Needed{rules: n.rules[n.routed:]} }

// RemoveFrom removes the needed addresses from a set.
func (n Needed) RemoveFrom(set *netipx.IPSetBuilder) {
	var needed netipx.IPSetBuilder
	for _, rule := range n.rules {
		if rule.why == "" {
			needed.RemovePrefix(rule.prefix)
		} else {
			needed.AddPrefix(rule.prefix)
		}
	}
	all, _ := needed.IPSet() // The kernel's prefixes are valid.
	set.RemoveSet(all)
}
