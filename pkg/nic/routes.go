// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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

// ErrRouteExists is wrapped by the error for a route that cannot be added because another link has the same route.
var ErrRouteExists = errors.New("already exists")

// Route is a route through a NIC, as the kernel reports it.
type Route struct {
	// To is the destination, with no bit set beyond its prefix length.
	To netip.Prefix `json:"to"`
	// Via is the next hop, or the zero value for a directly connected destination.
	Via netip.Addr `json:"via,omitzero"`
	// OnLink makes the kernel treat the next hop as directly connected, regardless of the link's addresses.
	OnLink bool `json:"onLink,omitempty"`
	// Src is the route's preferred source address, or the zero value.
	Src netip.Addr `json:"src,omitzero"`
	// Table, Metric, Protocol and Scope are the numbers of rtnetlink(7).
	Table    int `json:"table"`
	Metric   int `json:"metric,omitempty"`
	Protocol int `json:"protocol,omitempty"`
	Scope    int `json:"scope,omitempty"`
	// MTU is the route's MTU in bytes, or 0 to use the NIC's MTU.
	MTU int `json:"mtu,omitempty"`
}

// InMain reports whether the route is in the main table.
func (r Route) InMain() bool { return r.Table == unix.RT_TABLE_MAIN }

// keptProtocols are the origins of routes that nobody adds again when a NIC returns: administrators, their tools and
// DHCP. The kernel recreates its own routes with the addresses, and routing daemons react to link changes.
var keptProtocols = []netlink.RouteProtocol{unix.RTPROT_UNSPEC, unix.RTPROT_BOOT, unix.RTPROT_STATIC, unix.RTPROT_DHCP}

// OwnRoutes returns the unicast routes through a link, from all tables, that nobody would add again after a move. It
// omits multipath routes, routes with an encapsulation, and routes with a next hop of the other address family.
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

// keptRoutes returns the unicast routes of all tables whose protocol is in keptProtocols.
func (p *Place) keptRoutes() ([]netlink.Route, error) {
	var routes []netlink.Route
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		// Table 0 selects all tables.
		found, err := p.Routes(family, &netlink.Route{}, netlink.RT_FILTER_TABLE)
		if errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) {
			continue // the kernel lacks this address family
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
		OnLink: r.Flags&int(netlink.FLAG_ONLINK) != 0, Table: r.Table, Metric: r.Priority,
		Protocol: int(r.Protocol), Scope: int(r.Scope), MTU: r.MTU,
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

// AddOwnRoutes adds the routes to a link that is up and has its addresses. A route that the link already has is not an
// error, but a route that another link has causes an error. AddOwnRoutes continues after a failure.
func (p *Place) AddOwnRoutes(index int, routes []Route) error {
	return p.addRoutes(index, routes, p.AddRoute)
}

func (p *Place) addRoutes(index int, routes []Route, add func(*netlink.Route) error) error {
	var errs []error
	var there []Route
	// Add directly connected routes first, because a next hop must be reachable when its route is added.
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

// checkOwn returns an error for each of the routes that the link does not have.
func (p *Place) checkOwn(index int, routes []Route) error {
	own, err := p.OwnRoutes(index)
	if err != nil {
		return err
	}
	var errs []error
	for _, r := range routes {
		if !slices.ContainsFunc(own, func(o Route) bool { return o.To == r.To && o.Table == r.Table && o.Via == r.Via }) {
			errs = append(errs, fmt.Errorf("add route %s: another route to %s %w", r, r.To, ErrRouteExists))
		}
	}
	return errors.Join(errs...)
}

func (r Route) toKernel(index int) *netlink.Route {
	out := &netlink.Route{
		LinkIndex: index, Dst: netipx.PrefixIPNet(r.To), Gw: r.Via.AsSlice(), Src: r.Src.AsSlice(),
		Table: r.Table, Priority: r.Metric,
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
