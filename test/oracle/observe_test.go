// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package oracle

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// fact names something that the kernel reports about a pod.
type fact struct {
	// topic is "link", "addresses", "sysctl", "route" or "lookup".
	topic string
	// ifName is the interface that has the property, or that a lookup is bound to.
	ifName string
	// name is a property or a destination.
	name string
	// from is the source address of a lookup, or the metric of a route.
	from string
}

type facts map[fact]string

func (s *sandbox) observe(c *testCase) facts {
	f := facts{}
	names := map[int]string{}
	links, err := s.LinkList()
	require.NoError(s.t, err)
	for _, link := range links {
		names[link.Attrs().Index] = link.Attrs().Name
	}
	origins := []fact{{}}
	for _, link := range links {
		name := link.Attrs().Name
		for property, value := range s.properties(link, names) {
			f[fact{topic: "link", ifName: name, name: property}] = fmt.Sprint(value)
		}
		var texts []string
		for _, a := range s.addresses(link) {
			texts = append(texts, fmt.Sprint(a.IPNet, " ", a.Broadcast))
			origins = append(origins, fact{from: a.IP.String()})
		}
		f[fact{topic: "addresses", ifName: name}] = fmt.Sprint(texts)
		if len(texts) > 0 || link.Type() == "vrf" {
			origins = append(origins, fact{ifName: name})
		}
	}
	s.observeSysctls(f)
	routes, err := s.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{}, 0)
	require.NoError(s.t, err)
	for _, r := range routes {
		if !r.Dst.IP.IsLinkLocalUnicast() { // That route appears with the carrier, at no fixed time.
			f[fact{topic: "route", name: r.Dst.String(), from: fmt.Sprint(r.Priority)}] += describe(r, names) + ";"
		}
	}
	destinations := []string{
		serviceIP, "198.51.100.1", "172.20.0.9", "172.20.5.5", "10.200.0.1", "239.1.1.1", "2001:db8:20::9",
		"2001:db8:99::9",
	}
	for _, a := range c.Attachments {
		for _, prefix := range a.prefixes {
			destinations = append(destinations, prefix+"40", prefix+nodeHost)
		}
	}
	for _, lookup := range origins {
		for _, to := range destinations {
			lookup.topic = "lookup"
			lookup.name = to
			if lookup.from == "" || isIPv6(lookup.from) == isIPv6(to) {
				f[lookup] = s.lookUp(lookup, names)
			}
		}
	}
	return f
}

func (s *sandbox) properties(link netlink.Link, names map[int]string) object {
	attrs := link.Attrs()
	p := object{
		"kind": link.Type(), "mtu": attrs.MTU, "queue": attrs.TxQLen, "master": names[attrs.MasterIndex],
		"up":    attrs.RawFlags & unix.IFF_UP,
		"flags": attrs.RawFlags & (unix.IFF_PROMISC | unix.IFF_ALLMULTI | unix.IFF_NOARP),
	}
	if mac := attrs.HardwareAddr.String(); strings.HasPrefix(mac, chosenMAC) {
		p["mac"] = mac
	}
	switch link := link.(type) {
	case *netlink.Macvlan:
		p["mode"] = link.Mode
	case *netlink.IPVlan:
		p["mode"] = link.Mode
	case *netlink.Vrf:
		p["table"] = link.Table
	}
	if attrs.ParentIndex != 0 {
		s.addPath(p, link)
	}
	return p
}

// addPath adds the NIC or bridge of the node that a link leads to, with the VLAN and the port's settings.
func (s *sandbox) addPath(p object, link netlink.Link) {
	if vlan, isVLAN := link.(*netlink.Vlan); isVLAN {
		p["vlan"] = vlan.VlanId
	}
	lower, err := netlink.LinkByIndex(link.Attrs().ParentIndex)
	require.NoError(s.t, err)
	if lower.Type() == "vlan" {
		s.addPath(p, lower)
		return
	}
	p["lower"] = lower.Attrs().Name
	if lower.Attrs().MasterIndex == 0 {
		return
	}
	bridge, bridgeErr := netlink.LinkByIndex(lower.Attrs().MasterIndex)
	port, portErr := netlink.LinkGetProtinfo(lower)
	vlans, err := netlink.BridgeVlanList()
	require.NoError(s.t, errors.Join(bridgeErr, portErr, err))
	p["lower"] = bridge.Attrs().Name
	p["hairpin"] = port.Hairpin
	p["isolated"] = port.Isolated
	for _, v := range vlans[int32(lower.Attrs().Index)] {
		p[fmt.Sprint("vlan ", v.Vid)] = v.Flags
	}
}

// addresses waits until the link's global addresses are usable.
func (s *sandbox) addresses(link netlink.Link) (addresses []netlink.Addr) {
	require.Eventually(s.t, func() bool {
		all, err := s.AddrList(link, netlink.FAMILY_ALL)
		addresses = slices.DeleteFunc(all, func(a netlink.Addr) bool { return !a.IP.IsGlobalUnicast() })
		return err == nil &&
			!slices.ContainsFunc(addresses, func(a netlink.Addr) bool { return a.Flags&unix.IFA_F_TENTATIVE != 0 })
	}, time.Minute, time.Millisecond)
	return addresses
}

func (s *sandbox) observeSysctls(f facts) {
	require.NoError(s.t, s.enter(func() error {
		files, err := filepath.Glob("/proc/sys/net/ipv[46]/conf/*/*")
		buffer := make([]byte, 64)
		for _, file := range files {
			if strings.Contains(file, "/lo/") || strings.Contains(file, "/default/") {
				continue
			}
			fd, err := unix.Open(file, unix.O_RDONLY, 0)
			if err != nil {
				return err
			}
			n, _ := unix.Read(fd, buffer) // An unset stable_secret cannot be read.
			_ = unix.Close(fd)
			parts := strings.Split(file, "/")
			f[fact{topic: "sysctl", ifName: parts[6], name: parts[4] + "." + parts[7]}] = string(buffer[:max(n-1, 0)])
		}
		return err
	}))
}

func (s *sandbox) lookUp(lookup fact, names map[int]string) string {
	// An IPv6 route can have several next hops, among which a hash with a random key chooses.
	options := &netlink.RouteGetOptions{SrcAddr: net.ParseIP(lookup.from), FIBMatch: isIPv6(lookup.name)}
	for index, name := range names {
		if name == lookup.ifName {
			options.OifIndex = index
		}
	}
	routes, err := s.RouteGetWithOptions(net.ParseIP(lookup.name), options)
	if err != nil {
		return unreachable
	}
	return describe(routes[0], names)
}

const unreachable = "unreachable"

func describe(r netlink.Route, names map[int]string) string {
	var hops []string
	for _, hop := range r.MultiPath {
		hops = append(hops, fmt.Sprintf("dev %s via %s", names[hop.LinkIndex], hop.Gw))
	}
	slices.Sort(hops)
	if len(hops) > 0 {
		return "multipath " + strings.Join(hops, ", ")
	}
	return fmt.Sprintf("dev %s via %s src %s mtu %d", names[r.LinkIndex], r.Gw, r.Src, r.MTU)
}
