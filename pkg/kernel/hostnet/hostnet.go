// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package hostnet decides whether a link is part of the node's own network. Such a link is never published for pods,
// because moving it would disconnect the node. A link is part of that network if it carries a default route or a node
// address, or if it has an upper device (bond, bridge, team, VLAN, macvlan), whatever the upper device is used for.
package hostnet

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
)

// Link holds the properties of a network interface that this package needs.
type Link struct {
	// Index is the interface index.
	Index int
	// Name is the interface name.
	Name string
	// Master is the index of the device that this link is a port of, or 0.
	Master int
	// Lower is the index of the link in the same namespace that this link is stacked on, or 0.
	Lower int
	// AltNames has the alternative names, each ended by a zero byte. A slice would make the type incomparable.
	AltNames string
}

// Address is an IP address of an interface.
type Address struct {
	// Index is the interface's index.
	Index int
	// Addr is the address without its prefix length.
	Addr netip.Addr
}

// DefaultRoute names an outgoing interface of a default route.
type DefaultRoute struct {
	// Index is the interface's index.
	Index int
	// Policy is true for a route in a table other than main and default. The kernel uses such a table only if a routing
	// rule selects it.
	Policy bool
	// Learned is true for a route from a router advertisement or DHCP. Any host on the L2 segment can cause such a
	// route.
	Learned bool
	ipv6    bool
}

// Source reads the network configuration of one namespace.
type Source interface {
	Links() ([]Link, error)
	// DefaultRoutes returns the outgoing interfaces of the IPv4 and IPv6 default routes of all tables.
	DefaultRoutes() ([]DefaultRoute, error)
	Addresses() ([]Address, error)
}

// View is a snapshot of the node's own network.
type View struct {
	reasons  map[int]string
	altNames map[int]string
	// policy holds the links that carry a default route in a policy table.
	policy map[int]bool
	// learned holds the links that carry a learned default route in the main or default table.
	learned map[int]bool
	// defaults are the default routes of the main and default tables.
	defaults []DefaultRoute
	// addresses has one address of each link, apart from IPv6 link-local addresses.
	addresses map[int]netip.Addr
	// Losses maps an interface index to configuration that the node would lose permanently if the link left. [Scan]
	// leaves it empty.
	Losses map[int]string
}

// Scan reads the network configuration once, so that one snapshot serves a whole device discovery. nodeIPs are the
// node's addresses as the cluster knows them.
func Scan(src Source, nodeIPs []netip.Addr) (*View, error) {
	links, err := src.Links()
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	routes, err := src.DefaultRoutes()
	if err != nil {
		return nil, fmt.Errorf("list default routes: %w", err)
	}
	addrs, err := src.Addresses()
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}

	v := &View{reasons: map[int]string{}, policy: map[int]bool{}, learned: map[int]bool{}}
	for _, r := range routes {
		if !r.Policy {
			v.defaults = append(v.defaults, r)
		}
		switch {
		case r.Policy:
			v.policy[r.Index] = true
		case r.Learned:
			v.learned[r.Index] = true
		default:
			v.Add(r.Index, carriesDefault)
		}
	}
	v.addresses = map[int]netip.Addr{}
	for _, a := range addrs {
		addr := a.Addr.Unmap()
		if addr.Is4() || !addr.IsLinkLocalUnicast() {
			v.addresses[a.Index] = addr
		}
		if slices.ContainsFunc(nodeIPs, func(ip netip.Addr) bool { return ip.Unmap() == addr }) {
			v.Add(a.Index, fmt.Sprintf("has the node's address %s", addr))
		}
	}
	names := make(map[int]string, len(links))
	v.altNames = make(map[int]string, len(links))
	for _, l := range links {
		names[l.Index] = l.Name
		v.altNames[l.Index] = l.AltNames
	}
	for _, l := range links {
		if l.Master != 0 {
			upper, known := names[l.Master]
			if !known {
				upper = fmt.Sprintf("with index %d", l.Master)
			}
			v.Add(l.Index, "has the upper device "+upper)
		}
		if l.Lower != 0 && !linkmark.IsNodeLink(l.Name) { // That link exists only for pods.
			v.Add(l.Lower, "has the upper device "+l.Name)
		}
	}
	return v, nil
}

// HasVitalDefault reports whether the link has a configured default route, or the node's only one.
func (v *View) HasVitalDefault(index int) bool {
	for _, own := range v.defaults {
		if own.Index != index {
			continue
		}
		replaces := func(r DefaultRoute) bool { return r.Index != index && (own.ipv6 || !r.ipv6) }
		if !own.Learned || !slices.ContainsFunc(v.defaults, replaces) {
			return true
		}
	}
	return false
}

// AddressOf returns one of a link's addresses, or zero if it has none but an IPv6 link-local address.
func (v *View) AddressOf(index int) netip.Addr { return v.addresses[index] }

// Add records a reason why the node needs a link. Only the first reason is kept, so add the most important one first.
func (v *View) Add(index int, reason string) {
	if _, ok := v.reasons[index]; !ok {
		v.reasons[index] = reason
	}
}

const carriesDefault = "carries a default route"

// Reason explains why the link with this index is part of the node's own network, for example "has the upper device
// br0". It returns "" for any other link.
func (v *View) Reason(index int) string {
	if reason := v.Need(index); reason != "" || !v.policy[index] {
		return reason
	}
	return carriesDefault
}

// Need is like [View.Reason] but ignores default routes in policy tables. A fabric NIC often has such a route of its
// own, and the node does not depend on it.
func (v *View) Need(index int) string {
	if v.learned[index] {
		return carriesDefault
	}
	return v.Configured(index)
}

// Configured is like [View.Need] but also ignores learned default routes, because a link that has just returned from a
// pod is still on its tenant's L2 segment, where any host can cause such a route.
func (v *View) Configured(index int) string { return v.reasons[index] }

// AltNames returns the alternative names of a link.
func (v *View) AltNames(index int) []string {
	return slices.Collect(strings.FieldsFuncSeq(v.altNames[index], func(r rune) bool { return r == 0 }))
}

// IsOnlyLearned reports whether nothing but a learned default route makes a link part of the node's own network.
func (v *View) IsOnlyLearned(index int) bool { return v.learned[index] && v.Configured(index) == "" }

// HasDefaultWithout reports whether the node would still have a default route without those that these links have
// only learned. One for IPv6 does not replace one for IPv4.
func (v *View) HasDefaultWithout(indexes ...int) bool {
	needsIPv4 := slices.ContainsFunc(v.defaults, func(r DefaultRoute) bool { return !r.ipv6 })
	for _, r := range v.defaults {
		if needsIPv4 && r.ipv6 {
			continue
		}
		if !v.IsOnlyLearned(r.Index) || !slices.Contains(indexes, r.Index) {
			return true
		}
	}
	return false
}
