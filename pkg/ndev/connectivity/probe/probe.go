// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package probe is the part of the connectivity test that runs in a pod. It needs no capability: it sends ICMP echo
// requests through datagram sockets, and the kernel of the other pod answers them.
package probe

import (
	"net/netip"
	"slices"
	"time"
)

// Sizes of IP packets, in bytes.
const (
	// SmallSize passes every working link.
	SmallSize = 64
	// StandardSize is the default MTU of Ethernet.
	StandardSize = 1500
)

// Request asks for the state of an interface, and for probes through that interface.
type Request struct {
	Interface string   `json:"interface"`
	Targets   []Target `json:"targets,omitempty"`
	// Wait is how long a packet of each size is repeated without a reply.
	Wait time.Duration `json:"wait"`
}

// Target is an address to probe with packets of up to MTU bytes.
type Target struct {
	Address netip.Addr `json:"address"`
	MTU     int        `json:"mtu"`
}

// Response answers a [Request], with one result for each target.
type Response struct {
	Link    Link     `json:"link"`
	Results []Result `json:"results,omitempty"`
}

// Result is the outcome of probing one target.
type Result struct {
	// Largest is the largest answered size of [SmallSize], [StandardSize] and the target's MTU, or 0.
	Largest int `json:"largest"`
	// Resolved is true if the target has answered ARP or neighbor discovery.
	Resolved bool `json:"resolved"`
}

// Link is the state of an interface.
type Link struct {
	MTU int `json:"mtu"`
	// NoCarrier is true while the link is down or still training.
	NoCarrier bool `json:"noCarrier,omitempty"`
	// Addresses are the global addresses.
	Addresses []netip.Prefix `json:"addresses"`
	// Destinations and NextHops are those of the interface's routes, in all tables.
	Destinations []netip.Prefix `json:"destinations"`
	NextHops     []netip.Addr   `json:"nextHops"`
}

// Address returns the first IPv4 or IPv6 address, or the zero value.
func (l Link) Address(ipv6 bool) netip.Addr {
	for _, a := range l.Addresses {
		if a.Addr().Is6() == ipv6 {
			return a.Addr()
		}
	}
	return netip.Addr{}
}

// HasRouteTo reports whether a route of the interface covers the address.
func (l Link) HasRouteTo(addr netip.Addr) bool {
	return slices.ContainsFunc(l.Destinations, func(p netip.Prefix) bool { return p.Contains(addr) })
}
