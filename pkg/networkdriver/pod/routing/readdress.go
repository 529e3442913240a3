// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// RemoveAddress removes an address and its rules from a link, if the link has them.
func RemoveAddress(pod *nic.Place, link int, address netip.Prefix) error {
	if err := pod.DeleteAddr(link, &netlink.Addr{IPNet: netipx.PrefixIPNet(address)}); err != nil {
		return fmt.Errorf("remove address %s: %w", address, err)
	}
	return removeSourceRules(pod, []netip.Addr{address.Addr()})
}

// RemoveFormerRoutes removes those routes of a link that only the former configuration has.
func (rt *Router) RemoveFormerRoutes(pod *nic.Place, link netlink.LinkAttrs, former, config types.DeviceConfig) error {
	before := planFor(link, former, primary{}, rt.cluster())
	after := planFor(link, config, primary{}, rt.cluster())
	for _, c := range before.routes {
		stays := func(o routeChange) bool { return o.route.Equal(*c.route) }
		if c.action == remove || c.route.LinkIndex != link.Index || slices.ContainsFunc(after.routes, stays) {
			continue
		}
		c.route.Protocol = 0 // An earlier release has added a lease's routes with another protocol.
		if err := pod.DeleteRoute(c.route); err != nil {
			return fmt.Errorf("remove the route to %s: %w", c.route.Dst, err)
		}
	}
	return nil
}

// ApplyLease gives a link the routes of the configuration's lease, and its address for the given number of seconds.
func (rt *Router) ApplyLease(host, pod *nic.Place, link netlink.Link, config types.DeviceConfig, seconds int) error {
	lease := config.Lease()
	leased := *config.Joined
	// The kernel removes a link's IPv4 routes with its last address. The pod may have changed what it has in IPv6.
	leased.Addresses = nil
	leased.Routes = onlyIPv4(leased.Routes)
	config.Joined = &leased
	attrs := *link.Attrs()
	address := &netlink.Addr{IPNet: netipx.PrefixIPNet(lease.Address), ValidLft: seconds, PreferedLft: seconds}
	if err := pod.ReplaceAddr(attrs.Index, address); err != nil {
		return fmt.Errorf("add address %s: %w", lease.Address, err)
	}
	if err := rt.applyNetwork(pod, attrs, config, true); err != nil {
		return err
	}
	// A pod that has set the link down, or that has the router's address itself, still keeps its lease.
	if err := rt.routeThroughRouter(pod, attrs, config); err != nil {
		rt.log.Warn("A pod cannot answer other subnets through its lease's router",
			"netns", pod.NS.Path, "router", lease.Router, "error", err)
	}
	return rt.KeepPrimary(host, pod, link.Type(), attrs.Index)
}
