// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// This file and those with the prefix cni_ configure a link with the parameter cni. test/oracle compares the result
// with that of the real plugins.

// pluginSysctls returns the sysctls that a CNI plugin writes, keyed like the result of [sysctls].
func pluginSysctls(name string, config types.DeviceConfig) map[string]string {
	n, files := config.InPod(), map[string]string{}
	ipv4, ipv6 := "ipv4/conf/"+name+"/", "ipv6/conf/"+name+"/"
	if slices.ContainsFunc(n.Addresses, func(a netip.Prefix) bool { return a.Addr().Is6() }) {
		files[ipv6+"disable_ipv6"], files[ipv6+"keep_addr_on_down"] = "0", "1"
	}
	if len(n.Addresses) == 0 && n.DHCP == nil {
		return files
	}
	switch config.CNI.Plugin {
	case "macvlan", "ipvlan":
		files[ipv4+"arp_notify"], files[ipv6+"ndisc_notify"] = "1", "1"
	case "bridge":
		files[ipv4+"arp_notify"], files[ipv6+"accept_dad"] = "1", "0"
	}
	return files
}

// withKeptAddresses returns the configuration with the addresses and routes that amd-host-device gives a NIC in place
// of keepAddresses. It returns any other configuration unchanged.
func (m *Mover) withKeptAddresses(dev types.Device, config types.DeviceConfig) types.DeviceConfig {
	if !config.KeepAddresses || config.CNISettings().Plugin != types.PluginAMDHostDevice {
		return config
	}
	n, addrs := ptr.Deref(config.Joined, types.Network{}), hostAddressing(dev, config).Addresses
	if slices.ContainsFunc(addrs, func(a nic.Address) bool { return !a.Subnet().Contains(a.Local) }) {
		return config // a prefix cannot express an address whose peer is in another subnet
	}
	n.Addresses, n.Routes = nil, nil
	for _, a := range addrs {
		n.Addresses = append(n.Addresses, netip.PrefixFrom(a.Local, a.PrefixLen))
	}
	for _, r := range m.derive(n.Derive, addrs, 0) {
		n.Routes = append(n.Routes, types.Route{To: r.To, Via: r.Via})
	}
	config.Joined, config.KeepAddresses = &n, false
	return config
}

// configureLikeCNI is [Mover.configure] for a link with the parameter cni. It is idempotent.
func (m *Mover) configureLikeCNI(pod *nic.Place, index int, config types.DeviceConfig) error {
	// The routes of the pod's other links change too.
	unlock, err := m.podLocks.Lock(context.Background(), pod.NS.ID)
	if err != nil {
		return err
	}
	defer unlock()
	n, cni := config.InPod(), config.CNI
	if cni.TxQueueLength != nil {
		if err := pod.Change(index, rtlink.Change{TxQLen: new(uint32(*cni.TxQueueLength))}); err != nil {
			return podConflict{fmt.Errorf("set cni.txQueueLength: %w", err)}
		}
	}
	for _, a := range n.Addresses {
		if err := ignoreExisting(addAddress(pod, index, a)); err != nil {
			return err
		}
	}
	sbr, vrf := sourceRouting(config), vrfTable(config.LinkSettings().VRF)
	var bySource []types.Route
	for _, r := range n.Routes {
		if sbr != nil && sbr.Table == 0 && r.Table == 0 && !r.Preferred {
			bySource = append(bySource, r)
			continue
		}
		r.Table = cmp.Or(r.Table, vrf)
		if err := m.addCNIRoute(pod, index, r, cni.ReplaceDefaultRoutes); err != nil {
			return err
		}
	}
	if sbr != nil {
		if err := routeBySource(pod, index, config, bySource); err != nil {
			return err
		}
	}
	if n.RailIfName != "" { // without rails, the main table stays as sbr leaves it
		if err := addRailRoutes(pod, index, n.Routes); err != nil {
			return err
		}
	}
	return restoreRouteOrder(pod, index, cni.Before)
}

// addCNIRoute adds a route that is not in the table of an address.
func (m *Mover) addCNIRoute(pod *nic.Place, index int, r types.Route, replaceDefaultRoutes bool) error {
	route := kernelRoute(r, index, cmp.Or(r.Table, unix.RT_TABLE_MAIN))
	if r.Preferred && replaceDefaultRoutes {
		route.Table = unix.RT_TABLE_MAIN
	}
	if r.To.Bits() == 0 && route.Table == unix.RT_TABLE_MAIN {
		if replaceDefaultRoutes && !r.Preferred {
			return nil
		}
		if err := m.takeDefaultRoute(pod, replaceDefaultRoutes); err != nil {
			return fmt.Errorf("take the default route from %s: %w", primaryInterface, err)
		}
	}
	err := pod.PrependRoute(route)
	if r.Via.IsValid() && isUnreachableGateway(err) { // another route hides the subnet, or sbr has removed it
		route.Flags = unix.RTNH_F_ONLINK
		err = pod.PrependRoute(route)
	}
	if ignoreExisting(err) != nil {
		return routeError(r, err)
	}
	return nil
}

// restoreRouteOrder adds the routes of the later interfaces again if they compete with a route of the link. The kernel
// orders such routes by their age, so the result is then as if those interfaces had arrived after the link.
func restoreRouteOrder(pod *nic.Place, index int, later []string) error {
	if len(later) == 0 {
		return nil
	}
	routes, err := pod.Routes(netlink.FAMILY_ALL, &netlink.Route{}, netlink.RT_FILTER_TABLE)
	if err != nil {
		return err
	}
	routes = splitIPv6Multipath(routes)
	key := func(r netlink.Route) string { return fmt.Sprint(r.Table, r.Dst, r.Priority) }
	own := map[string]bool{}
	for _, r := range routes {
		if r.LinkIndex == index && r.Table != unix.RT_TABLE_LOCAL && r.Dst != nil && !r.Dst.IP.IsLinkLocalUnicast() {
			own[key(r)] = true
		}
	}
	competing := map[int][]netlink.Route{}
	for _, r := range routes {
		if r.LinkIndex != index && r.Protocol != unix.RTPROT_RA && own[key(r)] {
			competing[r.LinkIndex] = append(competing[r.LinkIndex], r)
		}
	}
	if len(competing) == 0 {
		return nil
	}
	for _, name := range later {
		link, err := pod.ByName(name)
		if err == nil && link != nil {
			err = addAgain(pod, competing[link.Attrs().Index])
		}
		if err != nil {
			return fmt.Errorf("reorder the routes of interface %s: %w", name, err)
		}
	}
	return nil
}

// splitIPv6Multipath returns a route for each next hop, as the interfaces added them. The kernel has merged them.
func splitIPv6Multipath(routes []netlink.Route) (single []netlink.Route) {
	for _, r := range routes {
		if r.Family != netlink.FAMILY_V6 || len(r.MultiPath) == 0 {
			single = append(single, r)
			continue
		}
		for _, hop := range r.MultiPath {
			r.LinkIndex, r.Gw, r.Flags, r.MultiPath = hop.LinkIndex, hop.Gw, hop.Flags, nil
			single = append(single, r)
		}
	}
	return single
}

// addAgain deletes and adds the listed routes of one link, and keeps their order.
func addAgain(pod *nic.Place, routes []netlink.Route) error {
	// IPv4 puts a new route first. IPv6 puts it last, and a deletion without a gateway hits the link's first route.
	var ordered []netlink.Route
	for _, r := range routes {
		if r.Family == netlink.FAMILY_V6 {
			ordered = append(ordered, r)
		} else {
			ordered = slices.Insert(ordered, 0, r)
		}
	}
	for _, r := range ordered {
		add := pod.PrependRoute
		if r.Protocol == unix.RTPROT_KERNEL {
			add = pod.AppendRoute
		}
		r.Flags &= unix.RTNH_F_ONLINK // the other flags report a state
		if err := pod.DeleteRoute(&r); err != nil {
			return err
		}
		if r.Gw != nil {
			r.Flags = unix.RTNH_F_ONLINK // the route to the next hop may be hidden by now
		}
		if err := add(&r); err != nil && !isAny(err, unix.EEXIST, unix.ENODEV, unix.ENETDOWN) {
			return err
		}
	}
	return nil
}

func ignoreExisting(err error) error {
	if errors.Is(err, unix.EEXIST) {
		return nil
	}
	return err
}
