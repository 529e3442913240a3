// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package hostnet answers one question: is this link part of the node's own network? Such a link is never offered to
// a pod, because taking it cuts the node off. It is one that carries a default route or an address of the node, or that
// has an upper device (bond, bridge, team, VLAN, macvlan), whatever that is used for.
package hostnet

import (
	"fmt"
	"net/netip"
	"slices"
)

// Link is what of a network interface matters here.
type Link struct {
	// Index is the interface index.
	Index int
	// Name is the interface name.
	Name string
	// Master is the index of the device that this link is a port of, 0 for none.
	Master int
	// Lower is the index of the link in the same namespace that this one is stacked on, 0 for none.
	Lower int
}

// Address is an address that an interface has.
type Address struct {
	// Index is the interface's index.
	Index int
	// Addr is the address without its prefix length.
	Addr netip.Addr
}

// DefaultRoute is an interface that a default route leaves by.
type DefaultRoute struct {
	// Index is the interface's index.
	Index int
	// Policy is true for a route in a table that the kernel looks at only where a rule of the node says so, unlike main and default.
	Policy bool
	// Learned is true for one of a router advertisement or of DHCP, which whoever is on the wire can bring about.
	Learned bool
}

// Source reads the network configuration of one namespace.
type Source interface {
	Links() ([]Link, error)
	// DefaultRoutes returns what IPv4 and IPv6 default routes of any table leave by.
	DefaultRoutes() ([]DefaultRoute, error)
	Addresses() ([]Address, error)
}

// View is the node's own network at one moment.
type View struct {
	reasons map[int]string
	// policy are the links that carry default routes of policy tables.
	policy map[int]bool
	// learned are those that carry other default routes, which they have learned.
	learned map[int]bool
}

// Scan reads the network configuration once, so that one reading serves a whole discovery. nodeIPs are the addresses
// that the cluster knows the node by.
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
		switch {
		case r.Policy:
			v.policy[r.Index] = true
		case r.Learned:
			v.learned[r.Index] = true
		default:
			v.Add(r.Index, carriesDefault)
		}
	}
	for _, a := range addrs {
		if addr := a.Addr.Unmap(); slices.ContainsFunc(nodeIPs, func(ip netip.Addr) bool { return ip.Unmap() == addr }) {
			v.Add(a.Index, fmt.Sprintf("has the node's address %s", addr))
		}
	}
	names := make(map[int]string, len(links))
	for _, l := range links {
		names[l.Index] = l.Name
	}
	for _, l := range links {
		if l.Master != 0 {
			upper, known := names[l.Master]
			if !known {
				upper = fmt.Sprintf("with index %d", l.Master)
			}
			v.Add(l.Index, "has the upper device "+upper)
		}
		if l.Lower != 0 {
			v.Add(l.Lower, "has the upper device "+l.Name)
		}
	}
	return v, nil
}

// Add says what else the node needs a link for. The first reason is kept, so that the order of adding is the order of weight.
func (v *View) Add(index int, reason string) {
	if _, ok := v.reasons[index]; !ok {
		v.reasons[index] = reason
	}
}

const carriesDefault = "carries a default route"

// Reason says for people why the link with this index is part of the node's own network, such as "has the upper
// device br0". It is empty for a link that is not.
func (v *View) Reason(index int) string {
	if reason := v.Need(index); reason != "" || !v.policy[index] {
		return reason
	}
	return carriesDefault
}

// Need is [View.Reason] without default routes of policy tables: a fabric's NIC has one of its own often enough, and the node does
// not depend on that.
func (v *View) Need(index int) string {
	if v.learned[index] {
		return carriesDefault
	}
	return v.Configured(index)
}

// Configured is [View.Need] without default routes that were learned: a link that is back from a pod is still on its tenant's wire.
func (v *View) Configured(index int) string { return v.reasons[index] }
