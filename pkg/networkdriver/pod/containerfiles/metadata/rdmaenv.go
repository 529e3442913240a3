// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Environment returns the variables through which NCCL and UCX find the RDMA devices of a container with these CDI
// devices. The devices need not be attached yet. There is no variable for the GID index, because one value would have
// to serve all devices.
func (f *Files) Environment(pod kubetypes.UID, cdiDevices []string) map[string]string {
	var rows []*tables.DRAAllocation
	for row := range f.Allocations.List(f.DB.ReadTxn(), tables.AllocationsByPod(pod)) {
		if row.Config.RDMAEnv && slices.Contains(cdiDevices, cdi.ID(f.Driver, row.ClaimUID, row.Request)) {
			rows = append(rows, row)
		}
	}
	if len(rows) == 0 {
		return nil
	}
	ports := strings.Join(distinct(rows, portOf), ",")
	// Without the equals sign, NCCL matches by prefix, so that mlx5_1 would also select mlx5_10.
	variables := map[string]string{"NCCL_IB_HCA": "=" + ports, "UCX_NET_DEVICES": ports}
	if classes := distinct(rows, trafficClassOf); len(classes) == 1 && classes[0] != "" {
		variables["NCCL_IB_TC"], variables["UCX_IB_TRAFFIC_CLASS"] = classes[0], classes[0]
	}
	if keys := distinct(rows, partitionOf); len(keys) == 1 && keys[0] != "" {
		variables["UCX_IB_PKEY"] = keys[0]
	}
	f.selectGIDs(variables, slices.DeleteFunc(rows, func(row *tables.DRAAllocation) bool {
		return device.InfoOf(row.PreparedDevice).LinkType == device.LinkInfiniBand
	}))
	return variables
}

// selectGIDs adds the variables that make both libraries send from the pod's own addresses on RoCE devices. By default
// they take a port's first IPv4 GID, and the port of a shared parent also has those of the node and of other pods.
func (f *Files) selectGIDs(variables map[string]string, rows []*tables.DRAAllocation) {
	if len(rows) > 0 && !slices.ContainsFunc(rows, func(row *tables.DRAAllocation) bool { return !sourceOf(row).Is6() }) {
		variables["NCCL_IB_ADDR_FAMILY"] = "AF_INET6"
	}
	if !slices.ContainsFunc(rows, func(row *tables.DRAAllocation) bool { return device.ShareOf(row.PreparedDevice) != "" }) {
		return
	}
	// Each filter applies to all ports, so it must allow an address of each.
	own := distinct(rows, hostPrefixOf)
	if slices.Contains(own, "") {
		f.Logger.Warn("An RDMA device has no known address, so NCCL and UCX may send from another pod's address on a "+
			"shared parent; give each device an address", "pod", rows[0].Pod())
		return
	}
	variables["UCX_IB_ROCE_SUBNETS"] = strings.Join(own, ",")
	if len(distinct(rows, portOf)) > 1 {
		f.Logger.Warn("NCCL accepts only one address range, so it may send from another pod's address on a shared "+
			"parent; give each container one RDMA device, or use VFs", "pod", rows[0].Pod())
		return
	}
	variables["NCCL_IB_ADDR_RANGE"] = own[0]
	if netip.MustParsePrefix(own[0]).Addr().Is6() {
		variables["NCCL_IB_ADDR_FAMILY"] = "AF_INET6"
	}
}

// distinct returns the values that the rows have, sorted.
func distinct(rows []*tables.DRAAllocation, valueOf func(*tables.DRAAllocation) string) (values []string) {
	for _, row := range rows {
		values = append(values, valueOf(row))
	}
	slices.Sort(values)
	return slices.Compact(values)
}

func portOf(row *tables.DRAAllocation) string {
	return device.InfoOf(row.PreparedDevice).RDMAPort().String()
}

func trafficClassOf(row *tables.DRAAllocation) string {
	if class, set := row.Config.TrafficClass(); set {
		return strconv.Itoa(int(class))
	}
	return ""
}

// partitionOf omits the key's membership bit, which older versions of UCX refuse.
func partitionOf(row *tables.DRAAllocation) string {
	if network := row.Config.Joined; network != nil && network.PartitionKey != 0 {
		return fmt.Sprintf("%#x", network.PartitionKey&0x7fff)
	}
	return ""
}

// sourceOf returns the address that the device's RDMA traffic should have, or zero.
func sourceOf(row *tables.DRAAllocation) netip.Addr {
	if pod := row.Config.InPod(); pod != nil && len(pod.Addresses) > 0 {
		return preferIPv4(pod.Addresses)
	}
	return gidAddress(row)
}

func hostPrefixOf(row *tables.DRAAllocation) string {
	if addr := sourceOf(row); addr.IsValid() {
		return netip.PrefixFrom(addr, addr.BitLen()).String()
	}
	return ""
}
