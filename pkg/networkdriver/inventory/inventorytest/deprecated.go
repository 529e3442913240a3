// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package inventorytest forwards to internal/agent/device/inventory/inventorytest.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package inventorytest

import (
	"github.com/cilium/networkdriver/internal/agent/device/inventory/inventorytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type Device = inventorytest.Device

func Devices(manager types.DeviceManagerType, prefix string, n int) []types.Device {
	return inventorytest.Devices(manager, prefix, n)
}

func VF(n int) *Device {
	return inventorytest.VF(n)
}

func PCIAddr(n int) string {
	return inventorytest.PCIAddr(n)
}
