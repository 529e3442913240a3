// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnet

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/linkconfig"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// hostAddressing returns the host addresses of a device's link that may get a routing rule in the pod. The result is
// empty unless the claim sets keepAddresses.
func hostAddressing(dev types.Device, config types.DeviceConfig) nic.Addressing {
	if !config.KeepAddresses {
		return nic.Addressing{}
	}
	addrs := slices.Clone(device.InfoOf(dev).Addressing.Addresses)
	return nic.Addressing{Addresses: slices.DeleteFunc(addrs, func(a nic.Address) bool { return !a.ForPod() })}
}

// hostConfig returns the configuration that a device's link had on the host.
func hostConfig(dev types.Device) *linkconfig.Config {
	info := device.InfoOf(dev)
	if info.HostConfig != nil {
		return info.HostConfig
	}
	return linkconfig.FromAddressing(info.Addressing, nil)
}

// keptSysctls returns the sysctls that a link keeps from the host, which are none that its configuration sets.
func keptSysctls(name string, dev types.Device, config types.DeviceConfig) map[string]string {
	if !config.KeepAddresses {
		return nil
	}
	files := hostConfig(dev).PodSysctls(name)
	configured := sysctls(name, config)
	maps.DeleteFunc(files, func(file, _ string) bool { return configured[file] != "" })
	return files
}

// copyHostSysctls writes the result of [keptSysctls]. A failure is only logged, because a sysctl can depend on other
// sysctls that only the host has.
func (m *Mover) copyHostSysctls(ns *netnamespace.Namespace, dev types.Device, files map[string]string) {
	if len(files) == 0 {
		return
	}
	err := ns.Do(func() (err error) {
		for _, file := range slices.Sorted(maps.Keys(files)) {
			err = errors.Join(err, linkconfig.SetSysctl(filepath.Join(m.cfg.NetSysctls, file), files[file]))
		}
		return err
	})
	if err != nil {
		m.log.Warn("Cannot copy the host's sysctls of a NIC into the pod", "device", dev.IfName(), "error", err)
	}
}

// copyHostAddressing adds the host's addresses, routes and neighbors to a link that is up in the pod. Routes from the
// host's policy tables, and the routes that the network derives, go into the link's own table, which serves traffic
// from the link's addresses.
func (m *Mover) copyHostAddressing(pod *nic.Place, link netlink.Link, dev types.Device, config types.DeviceConfig,
) error {
	if !config.KeepAddresses {
		return nil
	}
	index := link.Attrs().Index
	table := firstTable + index
	own := hostConfig(dev).ForPod(table)
	if err := errors.Join(own.AddAddresses(pod.Conn, link), own.AddNeighbors(pod.Conn, index)); err != nil {
		return err
	}
	if err := own.AddMACs(pod.Conn, index); err != nil { // some drivers accept extra MACs only in SR-IOV mode
		m.log.Warn("Cannot copy the additional MAC addresses of a NIC into the pod",
			"device", dev.IfName(), "error", err)
	}
	addrs := hostAddressing(dev, config).Addresses
	derived := derive(m.log, config.InPod().Derive, addrs, table)
	switch err := own.AddRoutes(pod.Conn, index); {
	case errors.Is(err, nic.ErrRouteExists):
		return podConflict{err}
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
