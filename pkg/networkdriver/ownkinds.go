// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"fmt"
	"log/slog"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicecell"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netdev"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface/ciliumvlan"
	"github.com/cilium/networkdriver/pkg/networkdriver/dummy"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
	"github.com/cilium/networkdriver/pkg/nic/vfio"
)

// This is the only file of the agent that names the kinds of devices, apart from the command in cleanup.go.

var kindsCell = cell.ProvidePrivate(
	// The node's network managers, such as NetworkManager, which the kinds keep off their interfaces.
	func(c wiring.Config) *netmanager.Host { return netmanager.New(c.HostRunDir) },
	// The node's Cilium, whose VLAN filter applies to subinterfaces and bridge ports, but not to VFs.
	func(log *slog.Logger, c wiring.Config) *ciliumvlan.Detector {
		return ciliumvlan.New(log, c.CiliumVLANBypass)
	},
	allKinds,
)

// ownKinds returns the driver's own kinds of devices, in the order in which their managers start.
func ownKinds(managers *netmanager.Host, cilium *ciliumvlan.Detector) []device.Kind {
	bindings := &vfio.NodeState{}
	return []device.Kind{
		sriov.Kind(managers, bindings),         // SR-IOV virtual functions (VFs), and their VLANs
		dummy.Kind(),                           // dummy interfaces, for tests
		subinterface.Macvlan(managers, cilium), // macvlan subinterfaces of a shared NIC
		subinterface.IPvlan(managers, cilium),  // ipvlan subinterfaces of a shared NIC
		netdev.Kind(managers, bindings),        // physical NICs
		subinterface.Bridge(managers, cilium),  // ports of a Linux bridge
		subinterface.IPoIB(managers),           // child interfaces of an InfiniBand port
	}
}

// addedKinds are the kinds of the application.
type addedKinds struct {
	cell.In

	Kinds []DeviceKind `group:"network-driver-device-kinds"`
}

func allKinds(c wiring.Config, added addedKinds, managers *netmanager.Host, cilium *ciliumvlan.Detector,
) (devicecell.Kinds, error) {
	if !c.Enabled() { // A driver that is off must not fail the application's start.
		return devicecell.Kinds{}, nil
	}
	all, err := withAdded(ownKinds(managers, cilium), added.Kinds)
	if err != nil {
		return devicecell.Kinds{}, fmt.Errorf("network driver: %w", err)
	}
	return devicecell.Kinds{
		All: all, LeaveVLAN: sriov.LeaveVLAN, Permit: subinterface.Permit,
		ExamineShare: subinterface.CiliumVLANFilter(), NotePods: cilium.NotePods,
		DefaultParents: subinterface.DefaultDevices, IsOn: subinterface.IsOn,
	}, nil
}
