// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

// For an allocate-only device, each parameter is refused by name.
func TestCheckAllocateOnly(t *testing.T) {
	require.NoError(t, DeviceConfig{AllocateOnly: true}.Check())
	for name, value := range map[string]string{
		"addresses": `["192.0.2.1/24"]`, "driver": `"vfio-pci"`, "keepAddresses": `true`, "network": `"storage"`, "podIfName": `"net1"`, "rdma": `true`,
		"routes": `[{"to":"10.0.0.0/8","via":"192.0.2.2"}]`, "vhost": `true`, "rdmaEnv": `true`, "vlan": `0`, "cni": `{}`,
		"ipv4Addr": `"192.0.2.1/24"`, "ipv6Addr": `"2001:db8::1/64"`, "mac": `"02:00:00:00:00:01"`, "mtu": `1400`,
		"interfaceSysctlIPv4": `{"arp_filter":"1"}`, "interfaceSysctlIPv6": `{"accept_dad":"0"}`,
		"bond": `{"mode":"ActiveBackup"}`, "bridgePort": `{}`, "clock": `"Read"`,
	} {
		require.Contains(t, ParameterNames(), name)
		config, err := ParseDeviceConfig([]byte(`{"` + name + `":` + value + `}`))
		require.NoError(t, err, name)
		require.ErrorContains(t, config.CheckAllocateOnly(), name+": the device's pool has the mode AllocateOnly, so a CNI plugin configures the device; instead, ")
		config.AllocateOnly = true
		require.ErrorContains(t, config.Check(), name+": ")
	}
}

func TestRecordAllocateOnly(t *testing.T) {
	r := validRecord()
	r.Config = DeviceConfig{AllocateOnly: true}
	require.True(t, r.Config.Asked().IsZero())
	raw, err := json.Marshal(r)
	require.NoError(t, err)
	got, err := DecodeRecord(raw)
	require.NoError(t, err)
	require.Equal(t, r, got)
}
