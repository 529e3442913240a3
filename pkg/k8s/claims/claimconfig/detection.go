// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// ProbesFirst reports whether the pod's containers may have to wait for a probe of the device's addresses.
func (c DeviceConfig) ProbesFirst() bool {
	if mode := c.Detection(); mode != v2alpha1.DetectionReport {
		return mode == v2alpha1.DetectionPrevent
	}
	if c.Joined == nil { // Users share inline addresses on purpose, so a conflict stops no pod.
		return false
	}
	if vm := c.VirtualMachine(); vm != nil && vm.Target && c.guestMayHaveAddresses() {
		return false
	}
	return c.Joined.Detection != v2alpha1.DetectionReport
}

// onNetwork returns the addresses, except a lease, of a device that has joined a network.
func (c DeviceConfig) onNetwork() (addresses []netip.Prefix) {
	if !c.BringsAddresses() {
		return c.Joined.Addresses
	}
	for _, a := range c.Addresses {
		addresses = append(addresses, a.Prefix())
	}
	return addresses
}

// guestMayHaveAddresses reports whether the target of a migration must not probe. Any pod can say that it is one, so
// that does not hold for an address that it requests from a subnet and has not inherited.
func (c DeviceConfig) guestMayHaveAddresses() bool {
	vm := c.VirtualMachine()
	return (vm != nil && vm.Inherited) || !slices.ContainsFunc(c.Joined.Addresses, c.Requests)
}

// Requests reports whether the pod, its claim or its class has asked for the address.
func (c DeviceConfig) Requests(address netip.Prefix) bool {
	return slices.ContainsFunc(c.Addresses, func(a Address) bool { return a.Addr == address.Addr() })
}

// Detection returns the mode of duplicate address detection for the device. It is Off if the device has no address, and
// for a silent interface. It is Report for inline addresses, and for a network without a mode, whose pods also
// probe before they start.
func (c DeviceConfig) Detection() v2alpha1.DuplicateAddressDetection {
	if c.Joined == nil && len(c.Addresses) > 0 && !c.Silent && !c.AllocateOnly {
		return v2alpha1.DetectionReport
	}
	if c.Joined == nil || (c.Silent && c.guestMayHaveAddresses()) || (len(c.onNetwork()) == 0 && !c.UsesDHCP()) {
		return v2alpha1.DetectionOff
	}
	return cmp.Or(c.Joined.Detection, v2alpha1.DetectionReport)
}
