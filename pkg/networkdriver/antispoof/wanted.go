// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package antispoof

import (
	"cmp"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// wanted is what the rows say about an interface's sources. [wanted.read] adds what only the kernel knows.
type wanted struct {
	sources firewall.Sources
	links   []link
	// learned are the interface's addresses from SLAAC.
	learned []string
}

// link has the MAC address only so that its change outdates the rules.
type link struct {
	index int
	mac   string
}

func wantedOf(i podinterface.Interface, pod []*tables.DRAAllocation) wanted {
	config, own := i.Config(), addressesOf(i)
	w := wanted{learned: i.Link().Learned, sources: firewall.Sources{
		Addresses: own, Routers: config.Routers(), Tags: tagsOf(config),
	}}
	for _, member := range i.Present() {
		w.links = append(w.links, link{member.Attachment.DeviceIndex(), member.Attachment.MAC})
	}
	// Linux sends from any of its addresses through the first interface that has a route.
	for _, other := range podinterface.Of(pod) {
		if other.ID() != i.ID() && sharesSegment(other.Stored(), i.Stored()) {
			w.sources.Addresses = append(w.sources.Addresses, addressesOf(other)...)
		}
	}

	// A claim's own sysctls count only without a network, or a tenant could lift the network's check.
	forwards, v4, v6 := false, config.InterfaceSysctlIPv4, config.InterfaceSysctlIPv6
	if n := config.Joined; n != nil {
		settings := config.LinkSettings()
		forwards, v4, v6 = ptr.Deref(n.Interface.Forwarding, false), settings.SysctlIPv4, settings.SysctlIPv6
	}
	isOn := func(value string) bool { return value != "" && value != "0" && value != "-1" }
	// The kernel would use such a random address before the agent knows it.
	isRandom := isOn(v6["use_tempaddr"]) || isOn(v6["addr_gen_mode"]) && v6["addr_gen_mode"] != "1"
	w.sources.IPv4 = firewall.FamilyCheck{
		OnlyOwn: slices.ContainsFunc(own, netip.Addr.Is4) || config.UsesDHCP(), Forwards: forwards || isOn(v4["forwarding"]),
	}
	w.sources.IPv6 = firewall.FamilyCheck{
		OnlyOwn: slices.ContainsFunc(own, netip.Addr.Is6) && !isRandom, Forwards: forwards || isOn(v6["forwarding"]),
	}
	return w
}

// addressesOf returns the addresses that the driver has given the interface.
func addressesOf(i podinterface.Interface) []netip.Addr {
	texts := i.Addresses()
	if i.Config().KeepAddresses && i.Link() != nil {
		texts = append(texts, i.Link().IPs...)
	}
	return slices.DeleteFunc(parse(texts), netip.Addr.IsLinkLocalUnicast)
}

func parse(prefixes []string) (addrs []netip.Addr) {
	for _, text := range prefixes {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			addrs = append(addrs, prefix.Addr())
		}
	}
	return addrs
}

// sharesSegment reports whether the pod could as well send through either device.
func sharesSegment(a, b *tables.DRAAllocation) bool {
	return a.Config.Network == b.Config.Network || a.Pool == b.Pool && a.Config.VLAN() == b.Config.VLAN()
}

// tagsOf leaves out the VLAN of a trunk's untagged frames, whose tag would evade the check of their addresses.
func tagsOf(config types.DeviceConfig) (tags []types.VLANRange) {
	port := ptr.Deref(config.BridgePort, types.BridgePort{})
	if port.TaggedOnly || config.InPod() == nil || len(config.InPod().Addresses) == 0 && !config.UsesDHCP() {
		return port.Trunk
	}
	own := cmp.Or(config.VLAN(), 1)
	for _, r := range port.Trunk {
		if r.First < own {
			tags = append(tags, types.VLANRange{First: r.First, Last: min(r.Last, own-1)})
		}
		if r.Last > own {
			tags = append(tags, types.VLANRange{First: max(r.First, own+1), Last: r.Last})
		}
	}
	return tags
}

var (
	errNotEthernet = errors.New("the agent checks only Ethernet frames")
	errBridged     = errors.New("the interface is a port of a bridge in its pod")
)

// read completes the sources from the pod's kernel, in which an ordinary pod can change nothing.
func (w wanted) read(log *slog.Logger, netns string) (firewall.Sources, error) {
	s := w.sources
	c, err := rtlink.DialPath(log, netns)
	if err != nil {
		return s, err
	}
	defer c.Close()
	var upper netlink.Link
	for _, l := range w.links {
		if upper, err = c.RequireIndex(l.index); err != nil {
			return s, err
		}
		attrs := upper.Attrs()
		if attrs.EncapType != "ether" {
			return s, errNotEthernet
		}
		s.Links, s.MACs = append(s.Links, attrs.Name), append(s.MACs, attrs.HardwareAddr)
		// LACP and some bond modes send from a member's own MAC address.
		if member, isMember := attrs.Slave.(*netlink.BondSlave); isMember {
			if upper, err = c.RequireIndex(attrs.MasterIndex); err != nil {
				return s, err
			}
			s.MACs = append(s.MACs, member.PermHardwareAddr, upper.Attrs().HardwareAddr)
		}
	}
	if master := upper.Attrs().MasterIndex; master != 0 {
		if l, err := c.RequireIndex(master); err != nil || l.Type() == "bridge" {
			return s, cmp.Or(err, errBridged)
		}
	}
	s.MACs = slices.DeleteFunc(s.MACs, func(mac net.HardwareAddr) bool { return len(mac) != 6 })
	slices.SortFunc(s.MACs, slices.Compare)
	s.MACs = slices.CompactFunc(s.MACs, slices.Equal)
	s.Addresses = slices.Concat(s.Addresses, parse(w.learned))
	if s.IPv6.OnlyOwn {
		s.InterfaceIDs, err = interfaceIDs(c, upper)
	}
	if err == nil && len(w.learned) > 0 {
		var advertising []netip.Addr
		advertising, err = ipv6Routers(c, upper)
		s.Routers = slices.Concat(s.Routers, advertising)
	}
	return s, err
}

// interfaceIDs returns the IDs with which the kernel makes link-local and SLAAC addresses. A link without a carrier has
// no address yet, so the ID also follows from its MAC address, unless ipvlan shares that with the node.
func interfaceIDs(c *rtlink.Conn, l netlink.Link) (ids [][8]byte, _ error) {
	if m := l.Attrs().HardwareAddr; l.Type() != "ipvlan" && len(m) == 6 {
		ids = append(ids, [8]byte{m[0] ^ 2, m[1], m[2], 0xff, 0xfe, m[3], m[4], m[5]})
	}
	addrs, err := c.Addrs(l.Attrs().Index)
	for _, a := range addrs {
		if a.IP.To4() == nil && a.IP.IsLinkLocalUnicast() && !slices.Contains(ids, [8]byte(a.IP[8:])) {
			ids = append(ids, [8]byte(a.IP[8:]))
		}
	}
	return ids, err
}

// maxRouters bounds the rules that router advertisements can cause.
const maxRouters = 16

func ipv6Routers(c *rtlink.Conn, l netlink.Link) (routers []netip.Addr, _ error) {
	routes, err := c.Routes(netlink.FAMILY_V6, &netlink.Route{LinkIndex: l.Attrs().Index},
		netlink.RT_FILTER_OIF|netlink.RT_FILTER_TABLE)
	for _, r := range routes {
		if via, ok := netip.AddrFromSlice(r.Gw); ok && !slices.Contains(routers, via) && len(routers) < maxRouters {
			routers = append(routers, via)
		}
	}
	return routers, err
}
