// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package rtlink

import (
	"errors"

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
