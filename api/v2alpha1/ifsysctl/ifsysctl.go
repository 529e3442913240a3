// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package ifsysctl lists the per-interface sysctls that claims and networks may set. Each affects only its interface,
// in the pod's network namespace. The CRD of networks repeats the lists in CEL.
package ifsysctl

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Names are the allowed files of one directory, in alphabetical order.
type Names []string

// IPv4 returns the allowed files of /proc/sys/net/ipv4/conf/INTERFACE.
func IPv4() Names {
	return Names{
		"accept_local", "accept_redirects", "accept_source_route", "arp_accept", "arp_announce", "arp_filter",
		"arp_ignore", "arp_notify", "drop_gratuitous_arp", "force_igmp_version", "forwarding",
		"ignore_routes_with_linkdown", "promote_secondaries", "proxy_arp", "route_localnet", "rp_filter",
		"secure_redirects", "send_redirects", "src_valid_mark",
	}
}

// IPv6 returns the allowed files of /proc/sys/net/ipv6/conf/INTERFACE.
func IPv6() Names {
	return Names{
		"accept_dad", "accept_ra", "accept_ra_defrtr", "accept_ra_pinfo", "accept_ra_rt_info_max_plen",
		"accept_ra_rt_info_min_plen", "accept_ra_rtr_pref", "accept_redirects", "accept_source_route",
		"addr_gen_mode", "autoconf", "dad_transmits", "disable_ipv6", "forwarding", "hop_limit",
		"ignore_routes_with_linkdown", "keep_addr_on_down", "ndisc_notify", "proxy_ndp", "router_solicitations",
		"use_tempaddr",
	}
}

// Check refuses a sysctl that is not in the list, and a value that is not a decimal number. The kernel would read a
// number with a leading zero as octal.
func (n Names) Check(sysctls map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(sysctls)) {
		if !slices.Contains(n, name) {
			return fmt.Errorf("only these sysctls are allowed: %s; remove %.64q", strings.Join(n, ", "), name)
		}
		value := sysctls[name]
		number, err := strconv.Atoi(value)
		if err != nil || strconv.Itoa(number) != value || number < -1 || number > 999 {
			return fmt.Errorf("a value must be a whole number from -1 to 999; correct %s", name)
		}
		if isRefusedByKernel(name, number) {
			return errors.New("hop_limit must be 1 to 255, and addr_gen_mode 0, 1 or 3")
		}
	}
	return nil
}

// isRefusedByKernel reports whether the value is outside the limits that every kernel has. addr_gen_mode 2 needs a
// secret that cannot be set here.
func isRefusedByKernel(name string, value int) bool {
	return (name == "hop_limit" && (value < 1 || value > 255)) ||
		(name == "addr_gen_mode" && !slices.Contains([]int{0, 1, 3}, value))
}

// AgainstSLAAC returns the name of an IPv6 sysctl among the given ones that SLAAC needs to set itself, or "".
func AgainstSLAAC(sysctls map[string]string) string {
	for _, name := range []string{
		"accept_ra", "accept_ra_pinfo", "addr_gen_mode", "autoconf", "disable_ipv6", "router_solicitations",
	} {
		if _, isSet := sysctls[name]; isSet {
			return name
		}
	}
	return ""
}
