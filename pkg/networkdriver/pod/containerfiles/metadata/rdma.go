// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	"context"
	"net/netip"
	"time"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaport"
)

// The attributes of a device whose claim requests RDMA.
const (
	attributeRDMADevice   = "rdmaDevice"
	attributeRDMAPort     = "rdmaPort"
	attributeGIDIndex     = "rdmaGIDIndex"
	attributeTrafficClass = "rdmaTrafficClass"
)

// gidTimeout is how long the kernel may take to add the GID of a new address.
const gidTimeout = time.Second

// addRDMA adds what a program needs to open the row's RDMA device.
func (f *Files) addRDMA(attributes map[string]resourceapi.DeviceAttribute, row *tables.DRAAllocation) {
	if !row.Config.RDMA {
		return
	}
	// A driver rebind can change the name after the device was published.
	port := device.InfoOf(row.PreparedDevice).RDMAPort()
	attributes[attributeRDMADevice] = resourceapi.DeviceAttribute{StringValue: &port.Device}
	attributes[attributeRDMAPort] = resourceapi.DeviceAttribute{IntValue: new(int64(port.Number))}
	if class, set := row.Config.TrafficClass(); set {
		attributes[attributeTrafficClass] = resourceapi.DeviceAttribute{IntValue: new(int64(class))}
	}
	delete(attributes, attributeGIDIndex) // the attributes may come from the file of a former sandbox
	addr := gidAddress(row)
	if !addr.IsValid() {
		return
	}
	if index, err := f.gidIndex(port, row.Attachment, addr); err != nil {
		f.Logger.Warn("The metadata of an RDMA device lacks its GID index",
			"device", row.DeviceName, "pod", row.Pod(), "error", err)
	} else if index != nil {
		attributes[attributeGIDIndex] = resourceapi.DeviceAttribute{IntValue: index}
	}
}

// gidAddress returns the first IPv4 address that the device has in its pod, or else the first IPv6 address, or zero.
func gidAddress(row *tables.DRAAllocation) netip.Addr {
	if row.Attachment == nil || row.NetworkData() == nil {
		return netip.Addr{}
	}
	var addresses []netip.Prefix
	for _, ip := range row.NetworkData().IPs {
		if prefix, err := netip.ParsePrefix(ip); err == nil {
			addresses = append(addresses, prefix)
		}
	}
	return preferIPv4(addresses)
}

func preferIPv4(addresses []netip.Prefix) (chosen netip.Addr) {
	for _, prefix := range addresses {
		if !chosen.IsValid() || chosen.Is6() && prefix.Addr().Is4() {
			chosen = prefix.Addr()
		}
	}
	return chosen
}

// gidIndex returns nil for a port that does not use RoCE.
func (f *Files) gidIndex(port rdmaport.Port, a *types.Attachment, addr netip.Addr) (index *int64, err error) {
	err = f.RDMADevices(a.NetNS, func(devices rdmaport.Devices) error {
		if !devices.IsRoCE(port) {
			return nil
		}
		ctx, cancel := context.WithTimeout(context.Background(), gidTimeout)
		defer cancel()
		found, err := devices.AwaitGID(ctx, port, a.IfName, addr)
		index = new(int64(found))
		return err
	})
	return index, err
}
