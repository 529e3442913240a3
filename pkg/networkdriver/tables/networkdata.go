// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package tables

import (
	"cmp"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/internal/agent/device"
)

// NetworkData describes the device's interface in its pod, or returns nil. For a device without an interface, it
// returns the addresses that the pod's program has to use.
func (a *DRAAllocation) NetworkData() *resourceapi.NetworkDeviceData {
	if c := a.Config; c.Userspace || (c.MAC != "" || c.VirtualMachine() != nil) && a.PreparedDevice.Link().IsZero() {
		info := device.InfoOf(a.PreparedDevice)
		data := &resourceapi.NetworkDeviceData{HardwareAddress: cmp.Or(c.MAC, info.HostState().MAC, info.MAC)}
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
	return a.Attachment.NetworkData()
}
