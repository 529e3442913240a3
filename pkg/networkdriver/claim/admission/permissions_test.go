// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// networkOnlyPools are pools whose claims may only name networks.
type networkOnlyPools struct{ Pools }

func (networkOnlyPools) ClaimParameters(string) (string, bool) {
	return v2alpha1.ClaimsNetworkOnly, true
}

func TestCheckUntagged(t *testing.T) {
	dummy := &wanted{pool: "pool", manager: types.DeviceManagerTypeDummy}
	require.NoError(t, checkUntagged(networkOnlyPools{}, dummy), "a dummy device is on no L2 segment")
	allocateOnly := &wanted{pool: "pool", config: types.DeviceConfig{AllocateOnly: true}}
	require.ErrorContains(t, checkUntagged(networkOnlyPools{}, allocateOnly), "a CNI plugin chooses the VLAN")
}

func TestDevicesWithoutInterfaceName(t *testing.T) {
	vf := discoverytest.VF(0)
	require.Equal(t, "net1", ifName(types.DeviceConfig{PodIfName: "net1"}, vf))
	require.Empty(t, ifName(types.DeviceConfig{AllocateOnly: true}, vf), "the CNI plugin names the interface")
	require.Empty(t, ifName(types.DeviceConfig{Driver: v2alpha1.DriverVFIO}, vf), "a vfio device has no interface")
}
