// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nicowner"
)

// Kind returns what the driver knows of SR-IOV virtual functions.
func Kind() types.Kind {
	return types.NewKind(types.DeviceManagerTypeSRIOV,
		func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *v2alpha1.SRIOVDeviceManagerConfig {
			if all.SRIOV == nil || !all.SRIOV.Enabled {
				return nil
			}
			return all.SRIOV
		},
		func(node types.Node) func(*v2alpha1.SRIOVDeviceManagerConfig) types.DeviceManager {
			p := Params{
				Logger: node.Logger, SysfsPath: node.SysfsPath, NodeIPs: node.Addresses, Prepared: node.Prepared, Selected: node.Selected,
				PFs: &PFLocks{}, Drivers: &Drivers{}, Speeds: &nic.Speeds{}, Work: NewPFWork(), Owners: ownership.NICs{Dir: nicowner.Default},
			}
			return func(config *v2alpha1.SRIOVDeviceManagerConfig) types.DeviceManager {
				params := p
				params.Config = config
				return New(params)
			}
		})
}
