// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package antispoof

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
)

var (
	errNotEthernet = errors.New("the agent checks only Ethernet frames")
	errBridged     = errors.New("the interface is a port of a bridge in its pod")
)

// maxRead bounds the addresses, and the routers, that a link's router advertisements can add to the rules.
const maxRead = 16

// KernelLinks implements [Links] on the real kernel.
type KernelLinks struct{ Logger *slog.Logger }

// ReadSources implements [Links].
func (k KernelLinks) ReadSources(netns string, w Wanted) (firewall.Sources, error) {
	s := w.sources
	c, err := rtlink.DialPath(k.Logger, netns)
	if err != nil {
		return s, err
	}
	defer c.Close()
	upper, err := w.readLinks(c, &s)
	if err == nil {
		err = w.readRouters(c, upper, &s)
	}
	if err != nil || !s.IPv4.OnlyOwn {
		return s, err
	}
	index := upper.Attrs().Index
	conf, confErr := c.IPConf(index)
	all, addrsErr := c.Addrs(0)
	eth0, err := c.ByName("eth0")
	if err := errors.Join(confErr, addrsErr, err); err != nil {
		return s, err
	}
	if conf.ARPAnnounce == 0 && slices.ContainsFunc(s.Elsewhere.Addresses, netip.Addr.Is4) {
		const onlyInTargetsSubnet = 1
		if err := c.SetARPAnnounce(index, onlyInTargetsSubnet); err != nil {
			return s, err
		}
	}

	own := addressesOn(all, index)
	for _, addr := range slices.Concat(own, addressesIn(parse(w.learned))) {
		if !slices.Contains(s.Addresses, addr) {
			s.Addresses = append(slices.Clip(s.Addresses), addr)
		}
	}
	if eth0 != nil && eth0.Attrs().Index != index { // Linux uses its addresses in a family that the interface lacks.
		ofEth0 := slices.DeleteFunc(addressesOn(all, eth0.Attrs().Index), netip.Addr.IsLinkLocalUnicast)
		s.Elsewhere.Addresses = slices.Concat(s.Elsewhere.Addresses, ofEth0)
	}
	for _, o := range w.others {
		o.addSLAAC(c, addressesOn(all, o.index), &s.Elsewhere)
	}
	// The kernel would use a random address before the agent knows it.
	s.IPv6.OnlyOwn = !conf.RandomIPv6
	ids := interfaceIDs(upper.Type(), upper.Attrs().HardwareAddr, own)
	if len(ids) == 0 && conf.HasIPv6 {
		id, err := ipvlanID(netns, upper.Attrs())
		if err != nil {
			return s, err
		}
		ids = append(ids, id)
	}
	s.InterfaceIDs = slices.Concat(s.InterfaceIDs, ids)
	return s, nil
}

// addSLAAC adds the addresses that the kernel has made for the interface, and those that it will make.
func (o sibling) addSLAAC(c *rtlink.Conn, addrs []netip.Addr, to *firewall.Elsewhere) {
	if mac, _ := net.ParseMAC(o.mac); o.hasGivenMAC {
		to.InterfaceIDs = slices.Concat(to.InterfaceIDs, interfaceIDs(o.kind, mac, addrs))
	}
	if len(o.learned) == 0 {
		return
	}
	learned := parse(o.learned)
	to.Addresses = slices.Concat(to.Addresses, addressesIn(learned))
	if conf, _ := c.IPConf(o.index); conf.RandomIPv6 { // A link that has left the pod has no addresses.
		to.Subnets = append(to.Subnets, learned...)
	}
}

// readLinks adds the links' names and MAC addresses, and returns the link that has the IP addresses.
func (w Wanted) readLinks(c *rtlink.Conn, s *firewall.Sources) (upper netlink.Link, err error) {
	for _, l := range w.links {
		upper, err = c.RequireIndex(l.index)
		if err != nil {
			return nil, err
		}
		attrs := upper.Attrs()
		if attrs.EncapType != "ether" {
			return nil, errNotEthernet
		}
		s.Links = append(s.Links, attrs.Name)
		s.MACs = append(s.MACs, attrs.HardwareAddr)
		// LACP and some bond modes send from a member's own MAC address.
		if member, isMember := attrs.Slave.(*netlink.BondSlave); isMember {
			upper, err = c.RequireIndex(attrs.MasterIndex)
			if err != nil {
				return nil, err
			}
			bond, _ := upper.(*netlink.Bond)
			s.LACP = bond != nil && bond.Mode == netlink.BOND_MODE_802_3AD
			s.MACs = append(s.MACs, member.PermHardwareAddr, upper.Attrs().HardwareAddr)
		}
	}
	if master := upper.Attrs().MasterIndex; master != 0 {
		l, err := c.RequireIndex(master)
		if err != nil {
			return nil, err
		}
		if l.Type() == "bridge" {
			return nil, errBridged
		}
	}
	s.MACs = slices.DeleteFunc(s.MACs, func(mac net.HardwareAddr) bool { return len(mac) != 6 })
	slices.SortFunc(s.MACs, slices.Compare)
	s.MACs = slices.CompactFunc(s.MACs, slices.Equal)
	return upper, nil
}

func addressesOn(all []netlink.Addr, index int) (addrs []netip.Addr) {
	for _, a := range all {
		if addr, ok := netipx.FromStdIP(a.IP); ok && a.LinkIndex == index && len(addrs) < maxRead {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// interfaceIDs returns the lower halves of the link-local and SLAAC addresses that the kernel makes for a link. They
// follow from its MAC address. An ipvlan interface shares that with the node, so the kernel puts a number of the link in
// the middle, which only a link-local address shows.
func interfaceIDs(kind string, mac net.HardwareAddr, addrs []netip.Addr) (ids [][8]byte) {
	switch {
	case len(mac) != 6:
		return nil
	case kind != "ipvlan":
		return [][8]byte{{mac[0] ^ 2, mac[1], mac[2], 0xff, 0xfe, mac[3], mac[4], mac[5]}}
	}
	for _, addr := range addrs {
		if b := addr.As16(); addr.Is6() && addr.IsLinkLocalUnicast() {
			// The parent's MAC address may have changed since the link got this address.
			ids = append(ids, [8]byte(b[8:]), numberedID(mac, uint16(b[11])<<8|uint16(b[12])))
		}
	}
	return slices.Compact(ids)
}

func numberedID(mac net.HardwareAddr, number uint16) [8]byte {
	return [8]byte{mac[0], mac[1], mac[2], byte(number >> 8), byte(number), mac[3], mac[4], mac[5]}
}

// ipvlanID returns the ID of an ipvlan interface that has no link-local address yet, because it has no carrier.
func ipvlanID(netns string, link *netlink.LinkAttrs) (id [8]byte, _ error) {
	view, err := sysfs.OfNamespace(netns)
	if err != nil {
		return id, fmt.Errorf("read the number of interface %s: %w", link.Name, err)
	}
	defer view.Close()
	text, err := sysfs.Attribute(view.Path("class/net/" + link.Name + "/dev_id"))
	if err != nil {
		return id, err
	}
	number, err := strconv.ParseUint(text, 0, 16)
	return numberedID(link.HardwareAddr, uint16(number)), err
}

// readRouters adds the routers whose advertisements have given the interface an address.
func (w Wanted) readRouters(c *rtlink.Conn, l netlink.Link, s *firewall.Sources) error {
	if len(w.learned) == 0 && !w.hasSLAAC {
		return nil
	}
	routes, err := c.Routes(netlink.FAMILY_V6, &netlink.Route{LinkIndex: l.Attrs().Index},
		netlink.RT_FILTER_OIF|netlink.RT_FILTER_TABLE)
	var routers []netip.Addr
	for _, r := range routes {
		if via, ok := netip.AddrFromSlice(r.Gw); ok && !slices.Contains(routers, via) && len(routers) < maxRead {
			routers = append(routers, via)
		}
	}
	s.Routers = slices.Concat(s.Routers, routers)
	return err
}
