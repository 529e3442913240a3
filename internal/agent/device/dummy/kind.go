// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dummy

import (
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Kind returns what the driver knows of dummy links.
func Kind() types.Kind {
	return types.NewKind(types.DeviceManagerTypeDummy,
		func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *v2alpha1.DummyDeviceManagerConfig {
			if all.Dummy == nil || !all.Dummy.Enabled {
				return nil
			}
			return all.Dummy
		},
		func(node types.Node) func(*v2alpha1.DummyDeviceManagerConfig) types.DeviceManager {
			return func(config *v2alpha1.DummyDeviceManagerConfig) types.DeviceManager { return New(node.Logger, config) }
		})
}
