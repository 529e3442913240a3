// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// This file adapts an interface to a virtual machine's guest, which has the same MAC address and IP addresses.

// Silenced returns the configuration with which the pod's kernel sends nothing on a silent interface. The interface
// keeps its IPv4 address and routes, from which KubeVirt answers the guest's DHCP requests. KubeVirt gives a guest no
// IPv6 address.
func Silenced(config types.DeviceConfig) types.DeviceConfig {
	if !config.Silent {
		return config
	}
	ipv4 := map[string]string{}
	maps.Copy(ipv4, config.InterfaceSysctlIPv4)
	ipv4["arp_ignore"] = "8"
	ipv4["arp_notify"] = "0"
	ipv4["forwarding"] = "0"
	config.InterfaceSysctlIPv4 = ipv4
	config.InterfaceSysctlIPv6 = map[string]string{"disable_ipv6": "1"}
	config.Addresses = slices.DeleteFunc(slices.Clone(config.Addresses), func(a types.Address) bool { return a.Addr.Is6() })
	config.Routes = onlyIPv4(config.Routes)
	if config.Joined != nil {
		n := *config.Joined
		n.Addresses = slices.DeleteFunc(slices.Clone(n.Addresses), func(a netip.Prefix) bool { return a.Addr().Is6() })
		config.Joined = &n
		n.Routes = onlyIPv4(n.Routes)
	}
	if config.CNI != nil {
		cni := *config.CNI
		config.CNI = &cni
		cni.Routes = onlyIPv4(cni.Routes)
	}
	return config
}

func onlyIPv4(routes []types.Route) []types.Route {
	return slices.DeleteFunc(slices.Clone(routes), func(r types.Route) bool { return r.To.Addr().Is6() })
}

// ignoreGuestTraffic removes the local routes of a silent interface's addresses. The pod would otherwise answer the
// guest's packets that a switch floods.
func ignoreGuestTraffic(pod *nic.Place, index int, config types.DeviceConfig) error {
	if !config.Silent {
		return nil
	}
	for _, a := range config.InPod().Addresses {
		err := pod.DeleteRoute(&netlink.Route{
			LinkIndex: index, Dst: netipx.AddrIPNet(a.Addr()), Type: unix.RTN_LOCAL, Scope: unix.RT_SCOPE_HOST,
			Table: cmp.Or(VRFTable(config.LinkSettings().VRF), unix.RT_TABLE_LOCAL),
		})
		if err != nil {
			return fmt.Errorf("remove the local route of %s: %w", a, err)
		}
	}
	return nil
}

// guestMetric puts a copied route behind all others, so that it does not replace the default route of eth0.
const guestMetric = 1 << 30

// offerToGuest copies the link's IPv4 routes from the driver's tables to the main table, the only one that KubeVirt
// reads. KubeVirt offers them to the guest without metrics or rules. A default route that is meant only for replies
// would thus compete with that of the guest's pod network.
func (p *plan) offerToGuest(config types.DeviceConfig) {
	if config.Guest == types.NoGuest || config.LinkSettings().VRF.Name != "" {
		return
	}
	isPreferred := func(c routeChange) bool { return c.route.Table == preferredTable }
	takesAnyDefault := !hasPreferredIPv4(config) &&
		(config.Guest == types.GuestWithoutPodNetwork || config.CNISettings().SourceRouting != nil)
	// Of several routes to one destination, the kernel keeps the first copy.
	byMetric := func(a, b routeChange) int { return cmp.Compare(a.route.Priority, b.route.Priority) }
	for _, c := range slices.SortedStableFunc(slices.Values(p.routes), byMetric) {
		r := *c.route
		if c.action == remove || r.LinkIndex != p.link.Index || r.Family != netlink.FAMILY_V4 || r.Table < firstTable {
			continue
		}
		if isDefault(r) && !isPreferred(c) && !takesAnyDefault {
			continue
		}
		r.Table = unix.RT_TABLE_MAIN
		r.Priority = guestMetric + p.link.Index
		r.Src = nil
		p.route(addIfMissing, &r)
	}
}

func hasPreferredIPv4(config types.DeviceConfig) bool {
	return slices.ContainsFunc(slices.Concat(config.InPod().Routes, config.Routes),
		func(r types.Route) bool { return r.Preferred && r.To.Addr().Is4() })
}

// HasOnlyReplyRoute reports whether the interface's only IPv4 default route is that of policy routing, which a guest
// with the pod network does not get.
func HasOnlyReplyRoute(config types.DeviceConfig) bool {
	n := config.InPod()
	cni := config.CNISettings()
	if n == nil || config.Userspace || !n.PolicyRouting || cni.SourceRouting != nil || hasPreferredIPv4(config) {
		return false
	}
	return n.DHCP != nil || cni.Gateway(netip.IPv4Unspecified()).IsValid() ||
		slices.ContainsFunc(n.Routes, func(r types.Route) bool { return r.To.Bits() == 0 && r.To.Addr().Is4() })
}
