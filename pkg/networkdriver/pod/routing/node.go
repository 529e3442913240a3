// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// A subinterface cannot exchange frames with its parent. If the parent has an address in the pod's subnet, the route to
// that subnet would cut the pod off from its node, even for replies from eth0. Each such address therefore gets a route
// with the next hop of eth0, and the kernel then chooses the source address of eth0 too. That route is in the main
// table, because VPN sidecars look up that table before any rule of this package.
//
// Packets from the subinterface's own addresses are exempt. The pod's CNI plugin would drop them on eth0, whereas a
// switch with hairpin forwarding delivers them.
const (
	// nodeProtocol marks the routes of this file.
	nodeProtocol = replyProtocol + 1
	// nodeMetric lets the workload add its own route to the node. It also tells these routes from the CNI plugin's.
	nodeMetric = 1<<20 - 1
	// firstExemptTable plus a link's index is the table with the routes to the node through that link.
	firstExemptTable = 1 << 25
)

// RecheckInterval limits how long the routes to a node with a subinterface of its own stay wrong. They depend on a
// sysctl, whose change causes no event. See [Router.hasDirectPath].
const RecheckInterval = 5 * time.Minute

// hiddenAddress is an address of the node that the pod would try to reach through a subinterface of its holder.
type hiddenAddress struct {
	node netip.Addr
	// link has the subinterface's addresses, and exempt are those of the same family.
	link   int
	exempt []netip.Addr
}

// IsSubinterface reports whether a kind of link is macvlan or ipvlan.
func IsSubinterface(kind string) bool { return kind == "macvlan" || kind == "ipvlan" }

// planNode adds to the update the routes by which the pod reaches the parents of all its subinterfaces. It returns the
// rules of exemptStage.
func (u *update) planNode(hidden []hiddenAddress, lister *routeLister, eth0 primary) (rules []*netlink.Rule, _ error) {
	var present, wanted []netlink.Route
	for _, family := range eth0.families {
		routes, err := lister.list(routeFilter{family: family, protocol: nodeProtocol, limit: maxListedRoutes})
		if err != nil {
			return nil, err
		}
		present = append(present, routes...)
	}
	add := func(r netlink.Route) {
		r.Priority = nodeMetric
		r.Protocol = nodeProtocol
		wanted = append(wanted, r)
	}
	for _, h := range hidden[:min(len(hidden), maxListedRoutes/2)] {
		to := netip.PrefixFrom(h.node, h.node.BitLen())
		table := firstExemptTable + h.link
		route := eth0.routeTo(to, unix.RT_TABLE_MAIN)
		if route == nil {
			continue
		}
		add(*route)
		add(*(&plan{link: netlink.LinkAttrs{Index: h.link}}).kernelRoute(types.Route{To: to}, table))
		for _, own := range h.exempt {
			rules = append(rules, ruleFrom(own, exemptStage, table))
		}
	}
	u.routes = append(u.routes, changeRoutes(present, wanted)...)
	return rules, nil
}

// hiddenAddresses returns the hidden addresses of all subinterfaces of the pod, in the families that eth0 has.
func (rt *Router) hiddenAddresses(host, pod *nic.Place, ofPod []netlink.Addr) (hidden []hiddenAddress, _ error) {
	links, err := pod.List()
	eth0 := slices.IndexFunc(links, func(l netlink.Link) bool { return l.Attrs().Name == primaryInterface })
	if err != nil || eth0 < 0 {
		return nil, err
	}
	ofHost, err := host.Addrs(0)
	parents := linksWithUnicast(ofHost, netlink.FAMILY_ALL)
	bonds := bondsOf(links)
	var candidates []netlink.Link
	for _, l := range links {
		if l != links[eth0] && IsSubinterface(l.Type()) && routedLink(l, bonds) != 0 &&
			parents.Has(l.Attrs().ParentIndex) {
			candidates = append(candidates, l)
		}
	}
	if err != nil || len(candidates) == 0 {
		return nil, err
	}
	hostID, err := pod.NamespaceID(host.NS)
	if err != nil {
		return nil, err
	}
	// The pod has created the other links on parents of its own.
	candidates = slices.DeleteFunc(candidates, func(l netlink.Link) bool { return l.Attrs().NetNsID != hostID })
	for _, link := range candidates[:min(len(candidates), maxLinks)] {
		routed := routedLink(link, bonds)
		for _, node := range unicast(ofHost, link.Attrs().ParentIndex, netlink.FAMILY_ALL) {
			if len(unicast(ofPod, links[eth0].Attrs().Index, familyOf(node))) == 0 {
				continue
			}
			route, err := pod.LookUpRoute(node, routed)
			if err != nil {
				return nil, err
			}
			own := unicast(ofPod, routed, familyOf(node))
			own = own[:min(len(own), types.MaxAddresses)] // a pod can add any number
			// A router on the LAN forwards packets to the parent.
			if route != nil && route.LinkIndex == routed && route.Gw == nil && !rt.hasDirectPath(host, link, own) {
				hidden = append(hidden, hiddenAddress{node, routed, own})
			}
		}
	}
	return hidden, nil
}

// routedLink returns the index of the link that has a subinterface's addresses, which is its bond if it has one. The
// result is 0 in a VRF or a bridge.
func routedLink(link netlink.Link, bonds map[int]netlink.Link) int {
	if bond := bonds[link.Attrs().MasterIndex]; bond != nil {
		link = bond
	}
	if link.Attrs().MasterIndex != 0 {
		return 0
	}
	return link.Attrs().Index
}

// bondsOf returns the bonds by index.
func bondsOf(links []netlink.Link) map[int]netlink.Link {
	bonds := map[int]netlink.Link{}
	for _, l := range links {
		if l.Type() == "bond" {
			bonds[l.Attrs().Index] = l
		}
	}
	return bonds
}

// linksWithUnicast returns the indexes of the links for which [unicast] finds an address.
func linksWithUnicast(all []netlink.Addr, family int) sets.Set[int] {
	links := sets.New[int]()
	for i, a := range all {
		if len(unicast(all[i:i+1], a.LinkIndex, family)) > 0 {
			links.Insert(a.LinkIndex)
		}
	}
	return links
}

// unicast returns a link's addresses of a family, without link-local ones.
func unicast(all []netlink.Addr, index, family int) (addrs []netip.Addr) {
	for _, a := range all {
		addr, _ := netipx.FromStdIP(a.IP)
		if a.LinkIndex == index && addr.IsGlobalUnicast() && (family == netlink.FAMILY_ALL || family == familyOf(addr)) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// hasDirectPath reports whether the node reaches the subinterface's addresses through a sibling of its own, which also
// answers for the parent's addresses. It does so only in IPv4, and only without arp_ignore. An error counts as false,
// because the path through eth0 works in either case.
func (rt *Router) hasDirectPath(host *nic.Place, link netlink.Link, own []netip.Addr) bool {
	isSibling := func(l netlink.Link) bool {
		switch l := l.(type) {
		case *netlink.Macvlan:
			return l.Mode == netlink.MACVLAN_MODE_BRIDGE && l.ParentIndex == link.Attrs().ParentIndex
		case *netlink.IPVlan:
			return l.Mode == netlink.IPVLAN_MODE_L2 && l.Flag == netlink.IPVLAN_FLAG_BRIDGE &&
				l.ParentIndex == link.Attrs().ParentIndex
		}
		return false
	}
	if len(own) == 0 || !own[0].Is4() || !isSibling(link) {
		return false
	}
	route, _ := host.LookUpRoute(own[0], 0)
	if route == nil || route.Gw != nil {
		return false
	}
	sibling, _ := host.ByIndex(route.LinkIndex)
	if sibling == nil || !isSibling(sibling) {
		return false
	}
	return rt.answersEveryARP(host, "all") && rt.answersEveryARP(host, sibling.Attrs().Name)
}

// answersEveryARP reports whether the sysctl arp_ignore is known to be 0 in one of the node's directories in ipv4/conf.
func (rt *Router) answersEveryARP(host *nic.Place, dir string) bool {
	var value []byte
	err := host.NS.Do(func() (err error) {
		value, err = os.ReadFile(filepath.Join(rt.cfg.NetSysctls, "ipv4/conf", dir, "arp_ignore"))
		return err
	})
	return err == nil && strings.TrimSpace(string(value)) == "0"
}
