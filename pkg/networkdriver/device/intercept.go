// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package device

import (
	"fmt"
	"net/netip"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Interceptor is a [Device] that can get the packets for its IP addresses before the node sees them.
type Interceptor interface {
	// NeededByNode reads the addresses that the device must not have with this configuration.
	NeededByNode(cfg types.DeviceConfig) (hostnet.Needed, error)
	// IsOnNodeNIC reports from memory whether the last check has found the device on the node's own NIC.
	IsOnNodeNIC() bool
}

// IsOnNodeNIC is the method of the same name for the device of a table row.
func IsOnNodeNIC(d types.Device) bool {
	interceptor, ok := From(d).(Interceptor)
	return ok && interceptor.IsOnNodeNIC()
}

// NeededByNode reads the addresses that the device of a table row must not have. Most devices may have any.
func NeededByNode(d types.Device, cfg types.DeviceConfig) (hostnet.Needed, error) {
	if d, ok := From(d).(Interceptor); ok {
		return d.NeededByNode(cfg)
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
