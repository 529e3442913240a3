// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package types_test

import (
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Decoding is strict. An unknown field is an error that names it, so a typo never puts a device in the wrong network.
func ExampleParseDeviceConfig() {
	for _, parameters := range []string{
		`{"vlan": 1001, "podIfName": "sriov0"}`,
		`{"vlna": 1001}`,
		`{"vlan": 4095}`,
		`{"podIfName": "eth0"}`,
	} {
		cfg, err := types.ParseDeviceConfig([]byte(parameters))
		if err != nil {
			fmt.Println("refused:", err)
			continue
		}
		fmt.Printf("VLAN %d, interface %s\n", cfg.VLAN(), cfg.PodIfName)
	}
	// Output:
	// VLAN 1001, interface sriov0
	// refused: unknown field "vlna", allowed are addresses, bond, bridgePort, clock, cni, driver, interfaceSysctlIPv4, interfaceSysctlIPv6, ipv4Addr, ipv6Addr, keepAddresses, mac, mtu, network, podIfName, rdma, rdmaEnv, routes, vhost and vlan
	// refused: vlan: 4095 is not in 0..4094
	// refused: podIfName: "eth0" is reserved: every pod has it
}

// The class sets a VLAN and a name, and the claim sets another name. The claim overrides the class field by field.
func ExampleDeviceConfig_Override() {
	class, err := types.ParseDeviceConfig([]byte(`{"vlan": 1001, "podIfName": "net1"}`))
	if err != nil {
		fmt.Println(err)
		return
	}
	claim, err := types.ParseDeviceConfig([]byte(`{"podIfName": "fast0"}`))
	if err != nil {
		fmt.Println(err)
		return
	}
	cfg := class.Override(claim)
	fmt.Printf("VLAN %d, interface %s\n", cfg.VLAN(), cfg.PodIfName)
	// Output: VLAN 1001, interface fast0
}
