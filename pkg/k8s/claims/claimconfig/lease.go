// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"errors"
	"net/netip"
	"slices"
)

func checkLease(l *Lease) error {
	if l != nil && (!l.Address.IsValid() || !l.Address.Addr().Is4() || !l.Server.Is4()) {
		return errors.New("lease: needs an IPv4 address and an IPv4 server")
	}
	return nil
}

// UsesDHCP reports whether the device's interface gets its IPv4 address from a DHCP server. In a bond, only member 0
// gets the address.
func (c DeviceConfig) UsesDHCP() bool {
	return c.Joined != nil && c.Joined.DHCP != nil && c.BondMember == 0
}

// PreferredLeaseRoutes returns the claim's preferred routes that depend on the lease, and that become part of it.
func (c DeviceConfig) PreferredLeaseRoutes() []Route {
	if !c.UsesDHCP() {
		return nil
	}
	routes := slices.Clone(c.Routes)
	return slices.DeleteFunc(routes, func(r Route) bool { return !r.Preferred || !r.To.Addr().Is4() })
}

// Lease returns the device's lease, or nil.
func (c DeviceConfig) Lease() *Lease {
	if c.Joined == nil {
		return nil
	}
	return c.Joined.Lease
}

// OwnsLease reports whether a lease is the pod's alone. The server knows a pod with a chosen MAC address by that
// address, so a release would end the lease of a successor that already runs on another node.
func (c DeviceConfig) OwnsLease() bool { return c.MAC == "" }

// WithLease returns the configuration with another lease, or with none.
func (c DeviceConfig) WithLease(lease *Lease) DeviceConfig {
	if c.Lease() != lease {
		network := *c.Joined
		network.Lease = lease
		c.Joined = &network
	}
	return c
}

// includingLease returns the network with its lease's address and routes added. The network may be nil.
func includingLease(n *Network) *Network {
	if n == nil || n.Lease == nil {
		return n
	}
	all := *n
	all.Addresses = slices.Concat([]netip.Prefix{n.Lease.Address}, n.Addresses)
	all.Routes = slices.Concat(n.Lease.Routes, n.Routes)
	all.Lease = nil
	return &all
}
