// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/nic/vfio"
)

// Kind returns the kind for SR-IOV virtual functions.
func Kind(managers *netmanager.Host, bindings *vfio.NodeState) device.Kind {
	return device.NewKind(types.DeviceManagerTypeSRIOV,
		func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *v2alpha1.SRIOVDeviceManagerConfig {
			if all.SRIOV == nil || !all.SRIOV.Enabled {
				return nil
			}
			return all.SRIOV
		},
		func(node types.Node) func(*v2alpha1.SRIOVDeviceManagerConfig) device.Manager {
			p := Params{
				Logger: node.Logger, SysfsPath: node.SysfsPath, NodeIPs: node.Addresses, Prepared: node.Prepared, Selected: node.Selected,
				Shared: node.Shared, ReserveGUIDs: node.ReserveGUIDs, cordoned: node.Cordoned, pods: node.Pods, inUse: node.InUse,
				managers: managers, pools: node.Pools, sysctls: node.NetSysctls, bindings: bindings, talosLeasesVFs: node.TalosLeasesVFs,
				PFs: &PFLocks{}, Speeds: &nic.Speeds{}, Work: newPFWorkAfter(uptime()),
				Owners: ownership.NICs{Dir: nicowner.Default}, Drivers: &Drivers{leftovers: node.Leftovers},
			}
			return func(config *v2alpha1.SRIOVDeviceManagerConfig) device.Manager {
				params := p
				params.Config = config
				return New(params)
			}
		})
}
