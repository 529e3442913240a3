// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package nic

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
)

// Route is a route that leaves by a NIC, as the kernel has it.
type Route struct {
	// To is the destination, with no bit set beyond its prefix length.
	To netip.Prefix `json:"to"`
	// Via is the next hop, the zero value for a destination on the link.
	Via netip.Addr `json:"via,omitzero"`
	// OnLink says that the next hop is taken to be on the link, whatever the addresses.
	OnLink bool `json:"onLink,omitempty"`
	// Src is the address that the route prefers to send from, the zero value for none.
	Src netip.Addr `json:"src,omitzero"`
	// Table, Metric, Protocol and Scope are the numbers of rtnetlink(7).
	Table    int `json:"table"`
	Metric   int `json:"metric,omitempty"`
	Protocol int `json:"protocol,omitempty"`
	Scope    int `json:"scope,omitempty"`
	// MTU is that of the route in bytes, 0 for the NIC's.
	MTU int `json:"mtu,omitempty"`
}

// InMain says whether the route is in the main table.
func (r Route) InMain() bool { return r.Table == unix.RT_TABLE_MAIN }

// keptProtocols are the origins of routes that nobody sets again when a NIC is back: people, their tools and DHCP. The kernel
// makes its own with the addresses, and routing daemons follow the links.
var keptProtocols = []netlink.RouteProtocol{unix.RTPROT_UNSPEC, unix.RTPROT_BOOT, unix.RTPROT_STATIC, unix.RTPROT_DHCP}

// OwnRoutes returns the unicast routes of all tables that leave by a link and that nobody would set again. One over several links,
// with a tunnel's header or with a next hop of the other family is none of them.
func (p *Place) OwnRoutes(index int) ([]Route, error) {
	found, err := p.keptRoutes()
	var routes []Route
	for _, r := range found {
		if r.LinkIndex == index && len(r.MultiPath) == 0 && r.Via == nil && r.Encap == nil {
			routes = append(routes, routeOf(r))
		}
	}
	return routes, err
}

// SharedRoutes returns, by the links' indexes, the destination of a route with several next hops that goes by them and that nobody would set
// again. The kernel deletes such an IPv4 route as a whole when one of its links leaves.
func (p *Place) SharedRoutes() (map[int]netip.Prefix, error) {
	found, err := p.keptRoutes()
	shared := map[int]netip.Prefix{}
	for _, r := range found {
		for _, hop := range r.MultiPath {
			shared[hop.LinkIndex] = routeOf(r).To
		}
	}
	return shared, err
}

// keptRoutes returns the unicast routes of all tables that are of keptProtocols.
func (p *Place) keptRoutes() ([]netlink.Route, error) {
	var routes []netlink.Route
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		// The table 0 is every table.
		found, err := p.Routes(family, &netlink.Route{}, netlink.RT_FILTER_TABLE)
		if errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) {
			continue // a kernel without the family
		}
		if err != nil {
			return nil, err
		}
		for _, r := range found {
			if r.Type == unix.RTN_UNICAST && slices.Contains(keptProtocols, r.Protocol) {
				routes = append(routes, r)
			}
		}
	}
	return routes, nil
}

func routeOf(r netlink.Route) Route {
	out := Route{
		OnLink: r.Flags&int(netlink.FLAG_ONLINK) != 0, Table: r.Table, Metric: r.Priority, Protocol: int(r.Protocol), Scope: int(r.Scope), MTU: r.MTU,
	}
	out.To = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	if r.Family == netlink.FAMILY_V6 {
		out.To = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	}
	if r.Dst != nil {
		if to, ok := netipx.FromStdIPNet(r.Dst); ok {
			out.To = to
		}
	}
	if via, ok := netipx.FromStdIP(r.Gw); ok {
		out.Via = via
	}
	if src, ok := netipx.FromStdIP(r.Src); ok {
		out.Src = src
	}
	return out
}

// AddOwnRoutes adds the routes to a link that is up and has its addresses. One that it has already is no error, one that another link has
// is. It goes on after a failure.
func (p *Place) AddOwnRoutes(index int, routes []Route) error {
	return p.addRoutes(index, routes, p.AddRoute)
}

// RestoreRoutes is [Place.AddOwnRoutes] for a link that had the routes here. An IPv4 route comes behind those that other links have to its
// destination, as the NICs of one fabric have. Of IPv6 the kernel would make one route over all of them.
func (p *Place) RestoreRoutes(index int, routes []Route) error {
	have, err := p.OwnRoutes(index)
	if err != nil {
		return err
	}
	// What the node's tools have set again may differ in what is not kept, and would be there twice.
	routes = slices.DeleteFunc(slices.Clone(routes), func(r Route) bool {
		return slices.ContainsFunc(have, func(o Route) bool {
			return o.To == r.To && o.Table == r.Table && o.Via == r.Via && o.Metric == r.Metric
		})
	})
	return p.addRoutes(index, routes, func(r *netlink.Route) error {
		if r.Dst.IP.To4() != nil {
			return p.AppendRoute(r)
		}
		return p.AddRoute(r)
	})
}

func (p *Place) addRoutes(index int, routes []Route, add func(*netlink.Route) error) error {
	var errs []error
	var there []Route
	// A next hop has to be reached by a route that is there already.
	for _, onLink := range []bool{true, false} {
		for _, r := range routes {
			if r.Via.IsValid() == onLink {
				continue
			}
			switch err := add(r.toKernel(index)); {
			case errors.Is(err, unix.EEXIST):
				there = append(there, r)
			case err != nil:
				errs = append(errs, fmt.Errorf("add route %s: %w", r, err))
			}
		}
	}
	if len(there) > 0 {
		errs = append(errs, p.checkOwn(index, there))
	}
	return errors.Join(errs...)
}

// checkOwn says which of the routes are not the link's.
func (p *Place) checkOwn(index int, routes []Route) error {
	own, err := p.OwnRoutes(index)
	if err != nil {
		return err
	}
	var errs []error
	for _, r := range routes {
		if !slices.ContainsFunc(own, func(o Route) bool { return o.To == r.To && o.Table == r.Table && o.Via == r.Via }) {
			errs = append(errs, fmt.Errorf("add route %s: there is another one to %s already", r, r.To))
		}
	}
	return errors.Join(errs...)
}

func (r Route) toKernel(index int) *netlink.Route {
	out := &netlink.Route{
		LinkIndex: index, Dst: netipx.PrefixIPNet(r.To), Gw: r.Via.AsSlice(), Src: r.Src.AsSlice(), Table: r.Table, Priority: r.Metric,
		Protocol: netlink.RouteProtocol(r.Protocol), Scope: netlink.Scope(r.Scope), MTU: r.MTU,
	}
	if r.OnLink {
		out.Flags = int(netlink.FLAG_ONLINK)
	}
	return out
}

func (r Route) String() string {
	text := "to " + r.To.String()
	if r.Via.IsValid() {
		text += " via " + r.Via.String()
	}
	if !r.InMain() {
		text += fmt.Sprint(" in table ", r.Table)
	}
	return text
}

// Addressing is what a NIC has on the host of addresses and routes. It goes with a move.
type Addressing struct {
	Addresses []Address `json:"addresses,omitempty"`
	Routes    []Route   `json:"routes,omitempty"`
	// Read is when that was read, by [SinceBoot].
	Read int64 `json:"read,omitempty"`
}

// Age is how many seconds ago it was read.
func (a Addressing) Age() uint32 { return Elapsed(a.Read, SinceBoot()) }

// ForRestore returns the addresses so that the routes can follow at once. The kernel takes no IPv6 address for a route's source before it has
// looked for a duplicate, which takes a carrier and a second.
func (a Addressing) ForRestore() []Address {
	addrs := slices.Clone(a.Addresses)
	for i, addr := range addrs {
		if addr.Local.Is6() && slices.ContainsFunc(a.Routes, func(r Route) bool { return r.Src == addr.Local }) {
			addrs[i].Flags |= unix.IFA_F_NODAD
		}
	}
	return addrs
}

// Validate refuses what the kernel could not have reported of addresses.
func (a Addressing) Validate() error {
	for _, addr := range a.Addresses {
		if err := addr.Validate(); err != nil {
			return err
		}
	}
	for _, r := range a.Routes {
		if !r.To.IsValid() || r.To != r.To.Masked() || r.Via.IsValid() && r.Via.Is4() != r.To.Addr().Is4() {
			return fmt.Errorf("route %s", r)
		}
	}
	return nil
}

// Addressing reads what a link has.
func (p *Place) Addressing(index int) (Addressing, error) {
	addrs, err := p.Addresses(index)
	if err != nil {
		return Addressing{}, err
	}
	routes, err := p.OwnRoutes(index)
	return Addressing{Addresses: addrs, Routes: routes, Read: SinceBoot()}, err
}
