// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// hostAddressing returns the host addresses and routes that a device's link keeps in the pod. The result is empty
// unless the claim sets keepAddresses.
func hostAddressing(dev types.Device, config types.DeviceConfig) nic.Addressing {
	if !config.KeepAddresses {
		return nic.Addressing{}
	}
	own := device.InfoOf(dev).Addressing
	addrs := own.Addresses
	own.Addresses = nil
	for _, a := range addrs {
		if !a.ForPod() {
			continue
		}
		a.Label = "" // the label contains the host's name for the link
		if a.Local.Is6() {
			a.Flags |= unix.IFA_F_NODAD // the NIC had this address a moment ago, so it is no duplicate
		}
		own.Addresses = append(own.Addresses, a)
	}
	return own
}

// copyHostAddressing adds the host's addresses and routes to a link that is up in the pod. Routes from the host's
// policy tables, and the routes that the network derives, go into the link's own table, which serves traffic from the
// link's addresses.
func (m *Mover) copyHostAddressing(
	pod *nic.Place, index int, dev types.Device, config types.DeviceConfig, resuming bool,
) error {
	own := hostAddressing(dev, config)
	if len(own.Addresses) == 0 {
		return nil
	}
	if err := pod.RestoreAddresses(index, own.Addresses, own.Age()); err != nil {
		return err
	}
	table := firstTable + index
	var main, policy []nic.Route
	for _, r := range own.Routes {
		if r.InMain() {
			main = append(main, r)
			continue
		}
		r.Table = table
		policy = append(policy, r)
	}
	policy = append(policy, m.derive(config.InPod().Derive, own.Addresses, table)...)
	switch err := pod.AddOwnRoutes(index, main); {
	case errors.Is(err, nic.ErrRouteExists):
		return podConflict{err}
	case err != nil || len(policy) == 0:
		return err
	}
	for _, a := range own.Addresses {
		subnet := a.Subnet()
		err := policyRoute(pod, index, table, a.Local, subnet)
		if err != nil && !(resuming && errors.Is(err, unix.EEXIST)) {
			return fmt.Errorf("keep address %s: %w", netip.PrefixFrom(a.Local, a.PrefixLen), err)
		}
	}
	return pod.AddOwnRoutes(index, policy)
}

// derive returns the policy routes that a network derives from the addresses, or nil if it derives none.
func (m *Mover) derive(how *policyroute.Config, addrs []nic.Address, table int) (routes []nic.Route) {
	if how == nil {
		return nil
	}
	derived, skips := policyroute.Derive(*how, nic.ForRoutes(addrs))
	for _, s := range skips {
		m.log.Warn("Cannot derive a policy route for an address", "address", s.Address.String(), "reason", s.Reason)
	}
	for _, r := range derived {
		routes = append(routes, nic.Route{To: r.Dst, Via: r.NextHop, Table: table, Protocol: unix.RTPROT_BOOT})
	}
	return routes
}
