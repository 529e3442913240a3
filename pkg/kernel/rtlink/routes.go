// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// PrependRoute adds a route as "ip route prepend" does. Among the routes with the same destination and metric, an IPv4
// route comes first. An IPv6 route comes last, or joins the others as a next hop. The error wraps EEXIST if the
// identical route exists.
func (c *Conn) PrependRoute(route *netlink.Route) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.RouteAddEcmp(route)
}

// ReplaceRoute replaces the first route with the same destination and metric, or adds the route if there is none.
func (c *Conn) ReplaceRoute(route *netlink.Route) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.RouteReplace(route)
}

// DeleteRoute deletes a route. It is not an error if the route does not exist.
func (c *Conn) DeleteRoute(route *netlink.Route) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	if err := h.RouteDel(route); err != nil && !errors.Is(err, unix.ESRCH) {
		return err
	}
	return nil
}

// LookUpRoute returns the route that the kernel would use for a destination, as "ip route get fibmatch" does, or nil if
// the destination is unreachable. If index is not 0, the lookup is that of a socket that is bound to that link.
func (c *Conn) LookUpRoute(to netip.Addr, index int) (*netlink.Route, error) {
	h, err := c.library()
	if err != nil {
		return nil, err
	}
	routes, err := h.RouteGetWithOptions(to.AsSlice(), &netlink.RouteGetOptions{OifIndex: index, FIBMatch: true})
	// EACCES and EINVAL are the results of prohibit and blackhole routes.
	for _, unreachable := range []error{unix.ENETUNREACH, unix.EHOSTUNREACH, unix.EACCES, unix.EINVAL} {
		if errors.Is(err, unreachable) {
			return nil, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("look up the route to %s in %s: %w", to, c.netns, err)
	}
	if len(routes) == 0 {
		return nil, nil
	}
	return &routes[0], nil
}
