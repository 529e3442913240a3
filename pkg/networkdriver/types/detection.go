// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import (
	"cmp"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// FirstProbe says which addresses a pod probes before its containers start, unless the mode is Prevent or Off.
type FirstProbe struct {
	// Never is true in the mode Report.
	Never bool
	// SetAside holds the ranges that an administrator has kept free of other hosts. It may be nil.
	SetAside *netipx.IPSet
}

// Covers reports whether the address is probed.
func (f FirstProbe) Covers(address netip.Prefix) bool {
	return !f.Never && (f.SetAside == nil || !f.SetAside.Contains(address.Addr()))
}

// ProbesFirst reports whether the pod's containers may have to wait for a probe of the device's addresses.
func (c DeviceConfig) ProbesFirst() bool {
	if mode := c.Detection(); mode != v2alpha1.DetectionReport {
		return mode == v2alpha1.DetectionPrevent
	}
	first, vm := c.Joined.FirstProbe, c.VirtualMachine()
	switch {
	case vm != nil && vm.Target: // The running guest has the addresses.
		return false
	case first == nil: // A pod that waits for another host's address must not get it when the agent restarts.
		return slices.ContainsFunc(c.Joined.Addresses, c.Requests)
	}
	return c.UsesDHCP() && !first.Never || slices.ContainsFunc(c.Joined.Addresses, first.Covers)
}

// Requests reports whether the pod, its claim or its class has asked for the address.
func (c DeviceConfig) Requests(address netip.Prefix) bool {
	return slices.ContainsFunc(c.Addresses, func(a Address) bool { return a.Addr == address.Addr() })
}

// Detection returns the mode of duplicate address detection for the device. It is Off if no network gives the device an
// address, and for a silent interface. It is Report for a network without a mode, which adds a [FirstProbe].
func (c DeviceConfig) Detection() v2alpha1.DuplicateAddressDetection {
	if c.Silent || c.Joined == nil || len(c.Joined.Addresses) == 0 && !c.UsesDHCP() {
		return v2alpha1.DetectionOff
	}
	return cmp.Or(c.Joined.Detection, v2alpha1.DetectionReport)
}
