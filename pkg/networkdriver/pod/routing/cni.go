// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// This file and those with the prefix cni_ configure a link with the parameter cni. test/oracle compares the result
// with that of the real plugins.

// WithKeptAddresses replaces keepAddresses in a configuration for amd-host-device: the result lists the NIC's host
// addresses, and the routes that the plugin derives from them. It returns any other configuration unchanged.
func WithKeptAddresses(log *slog.Logger, dev types.Device, config types.DeviceConfig) types.DeviceConfig {
	if !config.KeepAddresses || config.CNISettings().Plugin != types.PluginAMDHostDevice {
		return config
	}
	n := ptr.Deref(config.Joined, types.Network{})
	addrs := HostAddressing(dev, config).Addresses
	if slices.ContainsFunc(addrs, func(a nic.Address) bool { return !a.Subnet().Contains(a.Local) }) {
		return config // a prefix cannot express an address whose peer is in another subnet
	}
	n.Addresses = nil
	n.Routes = nil
	for _, a := range addrs {
		n.Addresses = append(n.Addresses, netip.PrefixFrom(a.Local, a.PrefixLen))
	}
	for _, r := range derive(log, n.Derive, addrs, 0) {
		n.Routes = append(n.Routes, types.Route{To: r.To, Via: r.Via})
	}
	config.Joined = &n
	config.KeepAddresses = false
	return config
}

// routeLikeCNI plans the routes of a link with the parameter cni.
func (p *plan) routeLikeCNI(config types.DeviceConfig, eth0 primary, cluster *netipx.IPSet) {
	sbr := sourceRouting(config)
	replace := config.CNI.ReplaceDefaultRoutes
	hasTablePerAddress := sbr != nil && sbr.Table == 0
	tookDefaultRoute := false
	var bySource []types.Route
	for _, r := range config.InPod().Routes {
		namesTable := r.Table != 0
		if hasTablePerAddress && !namesTable && !r.Preferred {
			bySource = append(bySource, r)
			continue
		}
		route := p.kernelRoute(r, cmp.Or(r.Table, VRFTable(config.LinkSettings().VRF), unix.RT_TABLE_MAIN))
		if r.Preferred && replace {
			route.Table = unix.RT_TABLE_MAIN
		}
		isMainDefault := r.To.Bits() == 0 && route.Table == unix.RT_TABLE_MAIN
		if isMainDefault && replace && !r.Preferred {
			continue // With ReplaceDefaultRoutes, only preferred routes become default routes.
		}
		if isMainDefault && !tookDefaultRoute {
			p.takeDefaultRoute(eth0, cluster, replace)
			tookDefaultRoute = true
		}
		p.route(prepend, route)
	}
	if sbr != nil {
		p.routeBySource(config, bySource)
	}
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
			r.LinkIndex = hop.LinkIndex
			r.Gw = hop.Gw
			r.Flags = hop.Flags
			r.MultiPath = nil
			single = append(single, r)
		}
	}
	return single
}

// addAgain deletes and adds the listed routes of one link, and keeps their order.
func addAgain(pod *nic.Place, routes []netlink.Route) error {
	// Add the IPv4 routes in reverse order, because IPv4 puts a new route first. Add the IPv6 routes in the listed
	// order, because IPv6 puts a new route last, and a deletion without a gateway hits the link's first route.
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
			add = pod.AppendRoute // The kernel also appends the routes that it adds for an address.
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
