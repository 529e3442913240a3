// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// keptOf returns what of its own on the host a device's link has in the pod too: nothing, unless it is asked for.
func keptOf(dev types.Device, config types.DeviceConfig) nic.Addressing {
	d, ok := dev.(types.Addressed)
	if !ok || !config.KeepAddresses {
		return nic.Addressing{}
	}
	own := d.Addressing()
	addrs := own.Addresses
	own.Addresses = nil
	for _, a := range addrs {
		if !a.ForPod() {
			continue
		}
		a.Label = "" // it has the name on the host in it
		if a.Local.Is6() {
			a.Flags |= unix.IFA_F_NODAD // it was the NIC's a moment ago
		}
		own.Addresses = append(own.Addresses, a)
	}
	return own
}

// keep gives a link that is up in the pod what it keeps of the host's. What the host routes by a policy, and the routes that the network has
// derived, are in a table of the link's own, for what is sent from its addresses.
func (m *Mover) keep(pod *nic.Place, index int, dev types.Device, config types.DeviceConfig, again bool) error {
	own := keptOf(dev, config)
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
	if err := pod.AddOwnRoutes(index, main); err != nil || len(policy) == 0 {
		return err
	}
	for _, a := range own.Addresses {
		subnet := a.Subnet()
		if err := policyRoute(pod, index, table, a.Local, subnet); err != nil && !(again && errors.Is(err, unix.EEXIST)) {
			return fmt.Errorf("keep address %s: %w", netip.PrefixFrom(a.Local, a.PrefixLen), err)
		}
	}
	return pod.AddOwnRoutes(index, policy)
}

// derive returns the routes that a network wants derived from addresses, nil for none.
func (m *Mover) derive(how *policyroute.Config, addrs []nic.Address, table int) (routes []nic.Route) {
	if how == nil {
		return nil
	}
	derived, skips := policyroute.Derive(*how, nic.ForRoutes(addrs))
	for _, s := range skips {
		m.log.Warn("No policy route for an address", "address", s.Address.String(), "reason", s.Reason)
	}
	for _, r := range derived {
		routes = append(routes, nic.Route{To: r.Dst, Via: r.NextHop, Table: table, Protocol: unix.RTPROT_BOOT})
	}
	return routes
}
