// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"crypto/sha256"
	"fmt"
	"net"

	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// configWithMAC returns the row's configuration. If the network keeps addresses for the next pod of the same name and
// the claim sets no mac, configWithMAC adds a MAC address that the next pod would also get, on any node. That address
// is derived and not stored, so release 0.2.0 can still read the device's record.
func configWithMAC(row *tables.DRAAllocation) types.DeviceConfig {
	config := row.Config
	if config.MAC != "" || config.Bond != nil || config.Joined == nil || config.Joined.Reservation == nil {
		return config
	}
	r := config.Joined.Reservation
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%s/%s/%s/%d", config.Network, row.Pod(), r.Claim, r.Request, r.Ordinal))
	sum[0] = sum[0]&^1 | 2 // unicast, and locally administered
	config.MAC, config.MACIsDerived = net.HardwareAddr(sum[:6]).String(), true
	if info := device.InfoOf(row.PreparedDevice); !info.Supports("mac") || info.Validate(config) != nil {
		return row.Config
	}
	return config
}
