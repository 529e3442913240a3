// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import (
	"cmp"
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
)

// NetworkData describes the device's interface in its pod, or returns nil. For a device without an interface, it
// returns the addresses that the pod's program has to use.
func (a *DRAAllocation) NetworkData() *resourceapi.NetworkDeviceData {
	c := a.Config
	hasGivenMAC := c.MAC != "" || c.VirtualMachine() != nil
	if c.Userspace || (hasGivenMAC && a.PreparedDevice.Link().IsZero()) {
		mac := cmp.Or(c.MAC, a.PreparedDevice.HostState().MAC, device.InfoOf(a.PreparedDevice).MAC)
		data := &resourceapi.NetworkDeviceData{HardwareAddress: mac}
		if n := c.InPod(); n != nil {
			for _, address := range n.Addresses {
				data.IPs = append(data.IPs, address.String())
			}
		}
		return data
	}
	if a.Attachment == nil {
		return nil
	}
	attachment := *a.Attachment
	// The target of a migration has IPv6 turned off, but its guest has all addresses.
	if vm := a.Config.VirtualMachine(); vm != nil && vm.Target {
		for _, address := range a.Config.Joined.Addresses {
			attachment.IPs = append(slices.Clip(attachment.IPs), address.String())
		}
	}
	return attachment.NetworkData()
}
