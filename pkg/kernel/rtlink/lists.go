// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Routes returns the routes of a family (netlink.FAMILY_V4 and so on) that match the filter in the fields that the mask
// selects. If the mask does not select the table, Routes lists the main table.
func (c *Conn) Routes(family int, filter *netlink.Route, mask uint64) ([]netlink.Route, error) {
	return list(c, "routes",
		func(h *netlink.Handle) ([]netlink.Route, error) { return h.RouteListFiltered(family, filter, mask) })
}

// Neighbors returns the IPv4 and IPv6 neighbors of a link.
func (c *Conn) Neighbors(index int) ([]netlink.Neigh, error) {
	return list(c, "neighbors",
		func(h *netlink.Handle) ([]netlink.Neigh, error) { return h.NeighList(index, netlink.FAMILY_ALL) })
}

// Rules returns the routing rules of a family.
func (c *Conn) Rules(family int) ([]netlink.Rule, error) {
	return list(c, "rules", func(h *netlink.Handle) ([]netlink.Rule, error) { return h.RuleList(family) })
}

// Filters returns the tc(8) filters of a link under a parent, such as netlink.HANDLE_MIN_INGRESS.
func (c *Conn) Filters(index int, parent uint32) ([]netlink.Filter, error) {
	return list(c, "filters",
		func(h *netlink.Handle) ([]netlink.Filter, error) { return h.FilterList(byIndex(index), parent) })
}

func list[T any](c *Conn, what string, once func(*netlink.Handle) ([]T, error)) ([]T, error) {
	h, err := c.library()
	if err != nil {
		return nil, err
	}
	var found []T
	if err := retry(func() (err error) { found, err = once(h); return err }); err != nil {
		return nil, fmt.Errorf("list %s of %s: %w", what, c.netns, err)
	}
	return found, nil
}

// AddLink creates a virtual link with settings that are specific to its kind. The error is or wraps the kernel's error.
func (c *Conn) AddLink(link netlink.Link) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.LinkAdd(link)
}

// AddAddr adds an address to a link. The error wraps EEXIST if the link has the address already.
func (c *Conn) AddAddr(index int, addr *netlink.Addr) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.AddrAdd(byIndex(index), addr)
}

// AddRoute adds a route. The error wraps EEXIST if the table has a route with the same destination and metric.
func (c *Conn) AddRoute(route *netlink.Route) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.RouteAdd(route)
}

// AppendRoute adds an IPv4 route after the routes in its table that have the same destination and metric. The error
// wraps EEXIST if the identical route exists.
func (c *Conn) AppendRoute(route *netlink.Route) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.RouteAppend(route)
}

// AddRule adds a routing rule. The error wraps EEXIST if the rule exists.
func (c *Conn) AddRule(rule *netlink.Rule) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.RuleAdd(rule)
}

// DeleteRule deletes a routing rule. It is not an error if the rule does not exist.
func (c *Conn) DeleteRule(rule *netlink.Rule) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	if err := h.RuleDel(rule); err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

// byIndex returns a value that identifies a link to the library by its index.
func byIndex(index int) netlink.Link {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: index}}
}
