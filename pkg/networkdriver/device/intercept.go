// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import (
	"fmt"
	"net/netip"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// IsOnNodeNIC returns the result of [Info.IsOnNodeNIC] for the device of a table row.
func IsOnNodeNIC(d types.Device) bool { return read(InfoOf(d).IsOnNodeNIC) }

// NeededByNode reads the addresses that the device of a table row must not have. Most devices may have any.
func NeededByNode(d types.Device, cfg types.DeviceConfig) (hostnet.Needed, error) {
	if needed := InfoOf(d).NeededByNode; needed != nil {
		return needed(cfg)
	}
	return hostnet.Needed{}, nil
}

// InterceptError means that a device has an address that the node needs. As a result of [Manager.Check], it keeps the
// device out of its pod.
type InterceptError struct {
	Address netip.Addr
	// Why is the result of [hostnet.Needed.Why].
	Why string
}

func (e InterceptError) Error() string {
	return fmt.Sprintf("address %s %s, so the pod would intercept the node's traffic", e.Address, e.Why)
}
