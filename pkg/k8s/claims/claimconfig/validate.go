// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/ifname"
)

// Check refuses a stored configuration that no device can have been prepared with. The error starts with the field's
// name.
func (c DeviceConfig) Check() error {
	if c.AllocateOnly {
		return c.CheckAllocateOnly()
	}
	if err := c.checkLimits(); err != nil {
		return err
	}
	if c.Driver != "" {
		if err := validateDriver(c.Driver); err != nil {
			return fmt.Errorf("driver: %w", err)
		}
	}
	if err := c.checkConflicts(); err != nil {
		return err
	}
	if s := c.PFShare; s != nil && len(validation.IsDNS1123Label(s.Device))+len(validation.IsDNS1123Label(s.VF)) > 0 {
		return errors.New("pfShare: device and vf must be names of devices")
	}
	if err := c.Numbered.check(); err != nil {
		return fmt.Errorf("numbered.%w", err)
	}
	if c.Annotated != nil && c.Network == "" {
		return errors.New("annotated: is set although no network is named")
	}
	if err := c.checkNetwork(); err != nil {
		return err
	}
	if err := c.checkLink(); err != nil {
		return err
	}
	if c.PodIfName != "" {
		if err := ValidatePodIfName(c.PodIfName); err != nil {
			return fmt.Errorf("podIfName: %w", err)
		}
	}
	return c.CheckTogether()
}

// CheckTogether refuses parameters that conflict or are incomplete. Call it on the merged configuration of a device,
// because one configuration of a request may rely on another.
func (c DeviceConfig) CheckTogether() error {
	if err := c.checkConflicts(); err != nil {
		return err
	}
	if c.RDMAEnv && !c.RDMA {
		return errors.New("rdmaEnv: needs an RDMA device; also set rdma: true")
	}
	return c.WithAllAddresses().checkInline()
}

// checkConflicts refuses parameters that exclude each other. It is valid before the request's configurations are
// merged, because merging cannot remove such a conflict.
func (c DeviceConfig) checkConflicts() error {
	c = c.WithAllAddresses()
	if c.Network != "" && c.Vlan != nil {
		return fmt.Errorf("vlan: %d cannot be combined with network %s, which sets the VLAN; leave one of them out", *c.Vlan, c.Network)
	}
	if c.Driver != "" && c.PodIfName != "" {
		return fmt.Errorf("podIfName: %q cannot be combined with driver %s, which leaves no interface to name; leave one of them out", c.PodIfName, c.Driver)
	}
	if c.Driver != "" && c.hasSysctls() {
		return fmt.Errorf("driver: %s leaves no interface that could have sysctls; remove one of them", c.Driver)
	}
	if c.Driver != "" && c.RDMA {
		return fmt.Errorf("rdma: cannot be combined with driver %s, which removes the VF's RDMA device; leave one of them out", c.Driver)
	}
	if err := c.checkClock(); err != nil {
		return fmt.Errorf("clock: %w", err)
	}
	if err := c.checkBond(); err != nil {
		return err
	}
	if err := c.checkKeepAddresses(); err != nil {
		return err
	}
	if err := c.checkCNI(); err != nil {
		return err
	}
	if err := c.checkAddressing(); err != nil {
		return err
	}
	return c.checkIPv6()
}

func validateDriver(name string) error {
	if name != v2alpha1.DriverVFIO {
		return fmt.Errorf("%.64q is not %s, the only supported driver", name, v2alpha1.DriverVFIO)
	}
	return nil
}

// ValidatePodIfName checks an interface name for use in a pod. In addition to [ifname.Validate], it refuses lo and
// eth0, which every pod on the pod network has. It also refuses the names "all" and "default", for which the kernel
// creates no sysctls (sysctl_dev_name_is_allowed).
func ValidatePodIfName(name string) error {
	switch name {
	case "lo", "eth0":
		return fmt.Errorf("%q is reserved: every pod has it", name)
	case "all", "default":
		return fmt.Errorf("%q is reserved: it means every interface in the kernel's settings (/proc/sys/net/ipv4/conf)", name)
	}
	return ifname.Validate(name)
}

// checkKeepAddresses refuses the parameters that conflict with keepAddresses.
func (c DeviceConfig) checkKeepAddresses() error {
	if !c.KeepAddresses {
		return nil
	}
	switch {
	case c.Vlan != nil:
		return fmt.Errorf("vlan: %d cannot be combined with keepAddresses, which is for physical NICs: a physical NIC cannot be confined to a VLAN; leave one of them out", *c.Vlan)
	case c.Driver != "":
		return fmt.Errorf("keepAddresses: cannot be combined with driver %s, which leaves no interface to configure; leave one of them out", c.Driver)
	case len(c.Addresses) > 0:
		return errors.New("addresses: cannot be combined with keepAddresses, which keeps the NIC's own; leave one of them out")
	case len(c.Routes) > 0:
		return errors.New("routes: cannot be combined with keepAddresses, which keeps the NIC's own; leave one of them out")
	}
	return nil
}

// CheckKept checks keepAddresses against the network. Some networks forbid the parameter, and others require it.
func (c DeviceConfig) CheckKept() error {
	switch n := c.Joined; {
	case n == nil:
		return nil
	case c.KeepAddresses && (n.Offer != nil || len(n.Addresses) > 0):
		return fmt.Errorf("keepAddresses: network %s has subnets, from which devices get addresses; leave the parameter out, or name a network without subnets", c.Network)
	case !c.KeepAddresses && n.Derive != nil:
		return fmt.Errorf("network: %s derives routes and has no subnets, so it is only for physical NICs that keep their addresses: set keepAddresses", c.Network)
	}
	return nil
}

// checkAddressing refuses addresses and routes that are invalid regardless of the request's other configurations.
func (c DeviceConfig) checkAddressing() error {
	if len(c.Addresses) > MaxAddresses {
		return fmt.Errorf("addresses: must be a list of 1 to %d addresses", MaxAddresses)
	}
	if len(c.Routes) > MaxRoutes {
		return fmt.Errorf("routes: must be a list of 1 to %d routes", MaxRoutes)
	}
	seen := map[netip.Addr]bool{}
	families := map[bool]bool{} // the families of the static IPs so far; true is IPv4
	for i, a := range c.Addresses {
		switch {
		case !a.Addr.IsGlobalUnicast():
			return fmt.Errorf("addresses[%d]: %s cannot be assigned: it must be a unicast address, and not loopback or link-local", i, a)
		case a.IsInline() && c.Network != "" && c.CNI == nil:
			return fmt.Errorf("addresses[%d]: %s has a prefix length, which network %s sets; write the address alone: %s",
				i, a, c.Network, a.Addr)
		case a.IsInline() && (a.Bits == 0 || !ipspec.IsHost(a.Addr, a.Prefix())):
			return fmt.Errorf("addresses[%d]: %s is not a host of its subnet: the prefix length must be at least 1, and the address must not be "+
				"the subnet's first address or its IPv4 broadcast address", i, a)
		case seen[a.Addr]:
			return fmt.Errorf("addresses[%d]: %s is given twice", i, a.Addr)
		case a.IsInline() != c.Addresses[0].IsInline():
			return fmt.Errorf("addresses[%d]: %s and %s: either all addresses need a prefix length, or none if the claim names a network", i, c.Addresses[0], a)
		case !a.IsInline() && families[a.Addr.Is4()]:
			return errors.New("addresses: a device on a network can have at most one address of each family")
		}
		seen[a.Addr] = true
		families[a.Addr.Is4()] = true
	}
	return c.checkRoutes()
}

func (c DeviceConfig) checkRoutes() error {
	if c.Network != "" && slices.ContainsFunc(c.Routes, func(r Route) bool { return !r.Preferred }) {
		return fmt.Errorf("routes: cannot be combined with network %s, which sets them; leave one of them out", c.Network)
	}
	taken := map[RouteKey]bool{}
	for i, r := range c.Routes {
		key := r.Key()
		switch {
		case !isWellFormed(r):
			return fmt.Errorf("routes[%d]: is not a route", i) // only possible in a stored record
		case r.Preferred && r.To.Bits() != 0:
			return fmt.Errorf("routes[%d].preferred: only a default route can be preferred", i)
		case r.Via.IsValid() && r.To.Addr().Is4() != r.Via.Is4():
			return fmt.Errorf("routes[%d].via: %s is not of the family of %s", i, r.Via, r.To)
		case r.Via.IsValid() && !ipspec.IsUnicast(r.Via) && !r.Via.IsUnspecified():
			return fmt.Errorf("routes[%d].via: %s must be unicast or all zero", i, r.Via)
		case taken[key]:
			return fmt.Errorf("routes[%d]: there is another route to %s with the same metric", i, r.To)
		}
		taken[key] = true
	}
	return nil
}

// checkInline checks that the inline addresses and routes of a merged configuration are consistent.
func (c DeviceConfig) checkInline() error {
	if c.Network != "" && !c.BringsAddresses() {
		return nil
	}
	for i, a := range c.Addresses {
		if !a.IsInline() {
			return fmt.Errorf("addresses[%d]: %s has no prefix length, which is required without a network; name the network, or add the length", i, a)
		}
	}
	addresses := make([]netip.Prefix, len(c.Addresses))
	for i, a := range c.Addresses {
		addresses[i] = a.Prefix()
	}
	for i, r := range c.Routes {
		if err := checkInlineRoute(r, addresses); err != nil {
			return fmt.Errorf("routes[%d]%w", i, err)
		}
	}
	return nil
}

// checkInlineRoute checks a route against the device's addresses. The caller puts the route's path in front of the
// error.
func checkInlineRoute(r Route, addresses []netip.Prefix) error {
	hasSource := r.Via.Is6() && r.Via.IsLinkLocalUnicast() // a router advertisement may supply the source address
	for _, a := range addresses {
		switch {
		case r.Via == a.Addr():
			return fmt.Errorf(".via: %s is an address of the device itself; use another host of its subnet", r.Via)
		case r.To == a.Masked():
			return fmt.Errorf(".to: %s is the subnet of the address %s, which has a route of its own; leave it out", r.To, a)
		case ipspec.IsNetworkOrBroadcast(r.Via, a) && r.Resolve(addresses).OnLink:
			return fmt.Errorf(".via: %s must not be a network or broadcast address", r.Via)
		}
		hasSource = hasSource || a.Addr().Is4() == r.To.Addr().Is4()
	}
	if !hasSource {
		return fmt.Errorf(".to: %s needs an %s address on the device; add one to addresses", r.To, FamilyOf(r.To.Addr()))
	}
	return nil
}
