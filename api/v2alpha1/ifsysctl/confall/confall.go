// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package confall describes how the kernel combines a sysctl of an interface with the one of the same name in conf/all.
// The agent sets conf/all accordingly, and the converter reports the effect.
package confall

// Combination is how the kernel combines the two values (include/linux/inetdevice.h).
type Combination int

const (
	// InterfaceOnly means that the value of the interface applies.
	InterfaceOnly Combination = iota
	// HigherValue means that the higher of the two values applies.
	HigherValue
	// LowerValue means that the lower of the two values applies.
	LowerValue
	// SwitchedByAll means that only conf/all turns the function on, and then for all interfaces.
	SwitchedByAll
)

// CombinationOf returns the combination for a sysctl of the family ipv4 or ipv6.
func CombinationOf(family, name string) Combination {
	switch family + "/" + name {
	case "ipv4/accept_local", "ipv4/accept_redirects", "ipv4/arp_accept", "ipv4/arp_announce", "ipv4/arp_filter",
		"ipv4/arp_ignore", "ipv4/arp_notify", "ipv4/drop_gratuitous_arp", "ipv4/ignore_routes_with_linkdown",
		"ipv4/promote_secondaries", "ipv4/proxy_arp", "ipv4/route_localnet", "ipv4/rp_filter", "ipv4/secure_redirects",
		"ipv4/send_redirects", "ipv4/src_valid_mark", "ipv6/accept_dad", "ipv6/ndisc_notify", "ipv6/proxy_ndp":
		return HigherValue
	case "ipv4/accept_source_route", "ipv6/accept_source_route":
		return LowerValue
	case "ipv6/forwarding":
		return SwitchedByAll
	}
	return InterfaceOnly
}
