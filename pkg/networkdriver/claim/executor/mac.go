// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"fmt"

	"github.com/cilium/networkdriver/pkg/k8s/pods/macseed"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// configWithMAC returns the row's configuration. If the claim sets no mac, it adds a MAC address in two cases: all
// members of a bond need the same one, or the network keeps addresses for the next pod of the same name or virtual
// machine, on any node. That address is derived and not stored.
func configWithMAC(row *tables.DRAAllocation) types.DeviceConfig {
	config := row.Config
	var seed string
	switch {
	case config.MAC != "":
		return config
	case config.BondHasFixedMAC():
		seed = fmt.Sprintf("%s/%s", row.ClaimUID, config.BondName())
	case config.Bond == nil && config.VirtualMachine() != nil:
		seed = macseed.OfGuest(config.Network, row.ClaimNamespace, config.VirtualMachine().AddressVirtualMachine)
	case config.Bond != nil || config.Joined == nil || config.Joined.Reservation == nil:
		return config
	default:
		seed = row.ReservationSeed()
	}
	config.MAC = macseed.Address(seed)
	config.MACIsDerived = config.Bond == nil
	if info := device.InfoOf(row.PreparedDevice); !info.Supports("mac") || info.Validate(config) != nil {
		return row.Config
	}
	return config
}

// configForSnapshot is [configWithMAC], and also tells a VF whether its PF may fix its address. KubeVirt gives the
// address of a virtual machine's interface to the guest, and the interface another one.
func (e *Executor) configForSnapshot(ctx context.Context, row *tables.DRAAllocation) types.DeviceConfig {
	config := configWithMAC(row)
	if device.InfoOf(row.PreparedDevice).VF.PFName != "" {
		config.KeepsMAC = !e.deps.MayChangeMAC(ctx, row) && e.guestOf(row) == types.NoGuest
	}
	return config
}
