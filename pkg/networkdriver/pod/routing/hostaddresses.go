// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/linkconfig"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// HostAddressing returns the host addresses of a device's link that may get a routing rule in the pod. The result is
// empty unless the claim sets keepAddresses.
func HostAddressing(dev types.Device, config types.DeviceConfig) nic.Addressing {
	if !config.KeepAddresses {
		return nic.Addressing{}
	}
	addrs := slices.Clone(device.InfoOf(dev).Addressing.Addresses)
	return nic.Addressing{Addresses: slices.DeleteFunc(addrs, func(a nic.Address) bool { return !a.ForPod() })}
}

// HostConfig returns the configuration that a device's link had on the host.
func HostConfig(dev types.Device) *linkconfig.Config {
	info := device.InfoOf(dev)
	if info.HostConfig != nil {
		return info.HostConfig
	}
	return linkconfig.FromAddressing(info.Addressing, nil)
}

// copyHostAddressing adds the host's addresses, routes and neighbors to a link that is up in the pod. Routes from the
// host's policy tables, and the routes that the network derives, go into the link's own table, which serves traffic
// from the link's addresses.
func (rt *Router) copyHostAddressing(pod *nic.Place, link netlink.Link, dev types.Device, config types.DeviceConfig,
) error {
	if !config.KeepAddresses {
		return nil
	}
	index := link.Attrs().Index
	table := firstTable + index
	own := HostConfig(dev).ForPod(table)
	if err := errors.Join(own.AddAddresses(pod.Conn, link), own.AddNeighbors(pod.Conn, index)); err != nil {
		return err
	}
	if err := own.AddMACs(pod.Conn, index); err != nil { // some drivers accept extra MACs only in SR-IOV mode
		rt.log.Warn("Cannot copy the additional MAC addresses of a NIC into the pod",
			"device", dev.IfName(), "error", err)
	}
	addrs := HostAddressing(dev, config).Addresses
	derived := derive(rt.log, config.InPod().Derive, addrs, table)
	switch err := own.AddRoutes(pod.Conn, index); {
	case errors.Is(err, nic.ErrRouteExists):
		return PodConflict(err)
	case err != nil || len(derived) == 0 && !own.HasRoutesIn(table):
		return err
	}
	p := plan{link: *link.Attrs()}
	for _, a := range addrs {
		p.routeByPolicy(table, a.Local, a.Subnet())
	}
	if err := p.apply(pod, false); err != nil {
		return fmt.Errorf("keep the host's addresses: %w", err)
	}
	return pod.AddOwnRoutes(index, derived)
}

// derive returns the policy routes that a network derives from the addresses, or nil if it derives none.
func derive(log *slog.Logger, how *policyroute.Config, addrs []nic.Address, table int) (routes []nic.Route) {
	if how == nil {
		return nil
	}
	derived, skips := policyroute.Derive(*how, nic.ForRoutes(addrs))
	for _, s := range skips {
		log.Warn("Cannot derive a policy route for an address", "address", s.Address.String(), "reason", s.Reason)
	}
	for _, r := range derived {
		routes = append(routes, nic.Route{To: r.Dst, Via: r.NextHop, Table: table, Protocol: unix.RTPROT_BOOT})
	}
	return routes
}
