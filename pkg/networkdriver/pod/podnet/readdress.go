// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnet

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// RemoveAddress removes an address and its routing rule from an attached interface, if the interface has them.
func (m *Mover) RemoveAddress(a *types.Attachment, address netip.Prefix) error {
	return m.changeAttached(a, func(_, pod *nic.Place, link netlink.Link) error {
		if err := pod.DeleteAddr(link.Attrs().Index, &netlink.Addr{IPNet: netipx.PrefixIPNet(address)}); err != nil {
			return fmt.Errorf("remove address %s: %w", address, err)
		}
		return removeRules(pod, []netip.Addr{address.Addr()})
	})
}

// RemoveFormerRoutes removes those routes of an attached interface that only the former configuration has. The routes
// that the pod has added stay.
func (m *Mover) RemoveFormerRoutes(a *types.Attachment, former, config types.DeviceConfig) error {
	return m.changeAttached(a, func(_, pod *nic.Place, link netlink.Link) error {
		before := planFor(*link.Attrs(), former, primary{}, m.cluster())
		after := planFor(*link.Attrs(), config, primary{}, m.cluster())
		for _, c := range before.routes {
			stays := func(o routeChange) bool { return o.route.Equal(*c.route) }
			if c.action == remove || c.route.LinkIndex != link.Attrs().Index || slices.ContainsFunc(after.routes, stays) {
				continue
			}
			c.route.Protocol = 0 // An earlier release has added a lease's routes with another protocol.
			if err := pod.DeleteRoute(c.route); err != nil {
				return fmt.Errorf("remove the route to %s: %w", c.route.Dst, err)
			}
		}
		return nil
	})
}

// ApplyLease gives an attached interface the address and the routes of the configuration's lease. The address gets the
// lease's lifetime, so that the kernel removes it in time even if the agent is down.
func (m *Mover) ApplyLease(a *types.Attachment, config types.DeviceConfig) error {
	lease := config.Lease()
	leased := *config.Joined
	// The kernel removes a link's IPv4 routes with its last address. The pod may have changed what it has in IPv6.
	leased.Addresses = nil
	leased.Routes = onlyIPv4(leased.Routes)
	config.Joined = &leased
	seconds := int(time.Until(lease.Expires).Seconds())
	if seconds <= 0 {
		return errors.New("the lease has expired already")
	}
	return m.changeAttached(a, func(host, pod *nic.Place, found netlink.Link) error {
		link := *found.Attrs()
		if bridged, err := checkGuestLease(pod, link.Index, lease); bridged || err != nil {
			return err
		}
		address := &netlink.Addr{IPNet: netipx.PrefixIPNet(lease.Address), ValidLft: seconds, PreferedLft: seconds}
		if err := pod.ReplaceAddr(link.Index, address); err != nil {
			return fmt.Errorf("add address %s: %w", lease.Address, err)
		}
		if err := m.configure(pod, link, config, true); err != nil {
			return err
		}
		// A pod that has set the link down, or that has the router's address itself, still keeps its lease.
		if err := m.routeThroughRouter(pod, link, config); err != nil {
			m.log.Warn("A pod cannot answer other subnets through its lease's router",
				"netns", pod.NS.Path, "router", lease.Router, "error", err)
		}
		return m.keepPrimary(host, pod, found.Type(), link.Index)
	})
}

func (m *Mover) changeAttached(a *types.Attachment, change func(host, pod *nic.Place, link netlink.Link) error) error {
	return m.inPod(a.NetNS, func(host, pod *nic.Place) error {
		link, err := packet.Find(pod.Conn, a)
		if err != nil {
			return err
		}
		return change(host, pod, link)
	})
}
