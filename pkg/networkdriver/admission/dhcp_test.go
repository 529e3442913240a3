// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestDevicesThatCannotUseDHCP(t *testing.T) {
	w := &wanted{request: "net", config: types.DeviceConfig{Network: "lan", Joined: &types.Network{}}}
	dummy := device.Info{Traits: device.Traits{Manager: types.DeviceManagerTypeDummy}}
	require.NoError(t, checkDHCP(w, dummy))

	w.config.Joined.DHCP = &v2alpha1.NetworkDHCP{}
	require.NoError(t, checkDHCP(w, device.Info{LinkType: device.LinkEthernet}))
	require.ErrorContains(t, checkDHCP(w, dummy), "network lan uses DHCP, but a dummy interface reaches no server")
	require.ErrorContains(t, checkDHCP(w, device.Info{LinkType: device.LinkInfiniBand}), "only on Ethernet")
	require.ErrorContains(t, w.config.CheckUserspace(), "DHCP, but the device has no interface")
	w.config.KeepAddresses = true
	require.ErrorContains(t, checkDHCP(w, device.Info{}), "keepAddresses")
}
