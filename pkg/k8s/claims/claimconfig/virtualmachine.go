// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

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
