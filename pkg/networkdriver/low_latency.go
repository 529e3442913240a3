// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/numa"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
)

func (s *session) tune(row *tables.DRAAllocation) ([]tuning.Deviation, error) {
	return s.mover.Tune(row.PreparedDevice, row.Config)
}

// whyRebind also has a device rebound after a pod that could change its clock. The agent may not open the clock, so
// only the driver can reset it.
func (s *session) whyRebind(ctx context.Context, row *tables.DRAAllocation) string {
	if s.clocks.MayChange(row.Config) {
		return "its pod could change its PTP clock"
	}
	return s.guard.Administered(ctx, row)
}

// numaDevices reads the inventory, because only the parent of a subinterface has a NUMA node.
func (s *session) numaDevices(pod kubetypes.UID) (devices []numa.Device) {
	txn := s.db.ReadTxn()
	for row := range s.allocations.List(txn, tables.AllocationsByPod(pod)) {
		entry, _, found := s.devices.Get(txn, tables.DeviceByName(row.Inventoried()))
		if !found {
			continue
		}
		if node := device.InfoOf(entry.Dev).PCI.NUMANode; node != nil {
			id := cdi.ID(s.spec.DriverName, row.ClaimUID, row.Request)
			devices = append(devices, numa.Device{Name: row.DeviceName, CDI: id, Node: *node})
		}
	}
	return devices
}
