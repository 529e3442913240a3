// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dummy

import (
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Kind returns the kind for dummy interfaces.
func Kind() device.Kind {
	return device.NewKind(types.DeviceManagerTypeDummy,
		func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *v2alpha1.DummyDeviceManagerConfig {
			if all.Dummy == nil || !all.Dummy.Enabled {
				return nil
			}
			return all.Dummy
		},
		func(node types.Node) func(*v2alpha1.DummyDeviceManagerConfig) device.Manager {
			return func(config *v2alpha1.DummyDeviceManagerConfig) device.Manager { return New(node.Logger, config) }
		})
}
