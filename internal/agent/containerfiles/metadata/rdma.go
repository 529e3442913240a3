// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package metadata

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/internal/agent/containerfiles/cdi"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/kernel/rdmaport"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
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
	if !addr.IsValid() || f.RDMADevices == nil {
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
func gidAddress(row *tables.DRAAllocation) (chosen netip.Addr) {
	if row.Attachment == nil || row.NetworkData() == nil {
		return chosen
	}
	for _, ip := range row.NetworkData().IPs {
		if prefix, err := netip.ParsePrefix(ip); err == nil && (!chosen.IsValid() || chosen.Is6() && prefix.Addr().Is4()) {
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

// Environment returns the variables through which NCCL and UCX find the RDMA devices of a container with these CDI
// devices. The devices need not be attached yet. There is no variable for the GID index, because one value would have
// to serve all devices, and both libraries choose an index for each device themselves.
func (f *Files) Environment(pod kubetypes.UID, cdiDevices []string) map[string]string {
	var ports, classes []string
	for row := range f.Allocations.List(f.DB.ReadTxn(), tables.AllocationsByPod(pod)) {
		if !row.Config.RDMAEnv || !slices.Contains(cdiDevices, cdi.ID(f.Driver, row.ClaimUID, row.Request)) {
			continue
		}
		text := ""
		if class, set := row.Config.TrafficClass(); set {
			text = strconv.Itoa(int(class))
		}
		ports, classes = append(ports, device.InfoOf(row.PreparedDevice).RDMAPort().String()), append(classes, text)
	}
	if len(ports) == 0 {
		return nil
	}
	slices.Sort(ports)
	list := strings.Join(slices.Compact(ports), ",")
	// Without the equals sign, NCCL matches by prefix, so that mlx5_1 would also select mlx5_10.
	variables := map[string]string{"NCCL_IB_HCA": "=" + list, "UCX_NET_DEVICES": list}
	if classes = slices.Compact(classes); len(classes) == 1 && classes[0] != "" {
		variables["NCCL_IB_TC"], variables["UCX_IB_TRAFFIC_CLASS"] = classes[0], classes[0]
	}
	return variables
}
