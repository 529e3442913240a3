// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import "github.com/cilium/networkdriver/api/v2alpha1"

// VirtualMachine is the interface of a virtual machine that owns a device's IP addresses and MAC address.
type VirtualMachine struct {
	v2alpha1.AddressVirtualMachine
	// Target is true if the device was prepared for the target of a migration.
	Target bool `json:"target,omitempty"`
	// Inherited is true if the device got an address that another pod of the virtual machine had.
	Inherited bool `json:"inherited,omitempty"`
}

// VirtualMachine returns the owner of the device's addresses, or nil if they belong to the pod.
func (c DeviceConfig) VirtualMachine() *VirtualMachine {
	if c.Joined == nil {
		return nil
	}
	return c.Joined.VirtualMachine
}

// Guest describes the virtual machine that gets an interface's routes from its pod.
type Guest int

const (
	// NoGuest means that the pod runs no virtual machine.
	NoGuest Guest = iota
	// GuestWithPodNetwork may have a default route through the pod's primary interface.
	GuestWithPodNetwork
	// GuestWithoutPodNetwork is known to have no such route.
	GuestWithoutPodNetwork
)
