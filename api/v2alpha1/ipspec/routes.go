// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipspec

import (
	"net/netip"

	"go4.org/netipx"
)

// The kernel's metrics of IPv6 routes: the metric of the route to an address's own subnet (IP6_RT_PRIO_ADDRCONF), and
// the default metric of other routes (IP6_RT_PRIO_USER). Both are 0 in IPv4.
const (
	SubnetMetricIPv6  = 256
	defaultMetricIPv6 = 1024
)

// Metric returns the metric that the kernel gives a route. A table has one route for each destination and metric.
func Metric(to netip.Prefix, metric int) int {
	if metric == 0 && to.Addr().Is6() {
		return defaultMetricIPv6
	}
	return metric
}

// IsSubnetRoute reports whether the kernel adds this very route for an address in the subnet.
func IsSubnetRoute(to netip.Prefix, metric int, subnet netip.Prefix) bool {
	if to.Addr().Is6() {
		return to == subnet && metric == SubnetMetricIPv6
	}
	return to == subnet && metric == 0
}

// IsMulticast reports whether a destination has only multicast addresses, which need no gateway.
func IsMulticast(to netip.Prefix) bool {
	return to.Addr().IsMulticast() && netipx.PrefixLastIP(to).IsMulticast()
}

// IsMulticastOrBroadcast reports whether a destination has only multicast addresses, or is 255.255.255.255.
func IsMulticastOrBroadcast(to netip.Prefix) bool {
	return IsMulticast(to) || to.Addr() == netip.AddrFrom4([4]byte{255, 255, 255, 255})
}

// The destinations of discovery protocols, such as mDNS and Wake-on-LAN.
const MulticastIPv4, BroadcastIPv4, MulticastIPv6 = "224.0.0.0/4", "255.255.255.255/32", "ff00::/8"

// IsDiscovery reports whether a destination is that of discovery protocols. Several networks of a pod may route it.
func IsDiscovery(to netip.Prefix) bool {
	text := to.String()
	return text == MulticastIPv4 || text == BroadcastIPv4 || text == MulticastIPv6
}

// IsHost reports whether a device can have the address in the subnet. That excludes the first address and, in IPv4, the
// last address, unless the subnet has at most two addresses.
func IsHost(addr netip.Addr, subnet netip.Prefix) bool {
	if subnet.Bits() >= addr.BitLen()-1 {
		return subnet.Contains(addr)
	}
	return subnet.Contains(addr) && addr != subnet.Masked().Addr() && (addr.Is6() || addr != netipx.PrefixLastIP(subnet))
}

// IsUnicast reports whether a router can have the address.
func IsUnicast(addr netip.Addr) bool { return addr.IsGlobalUnicast() || addr.IsLinkLocalUnicast() }

// IsNetworkOrBroadcast reports whether the address is the first or last of an IPv4 subnet and so cannot belong to a
// router. The first address of an IPv6 subnet can belong to a router: it is the routers' anycast address.
func IsNetworkOrBroadcast(addr netip.Addr, subnet netip.Prefix) bool {
	return addr.Is4() && subnet.Contains(addr) && !IsHost(addr, subnet)
}

// IsBroadcast reports whether the address is the broadcast address of an IPv4 subnet, which Linux refuses as a next hop.
func IsBroadcast(addr netip.Addr, subnet netip.Prefix) bool {
	return IsNetworkOrBroadcast(addr, subnet) && addr != subnet.Masked().Addr()
}
