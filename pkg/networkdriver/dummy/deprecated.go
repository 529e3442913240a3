// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dummy

import (
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// RestoreDevice is kept for programs that use package types.
//
// Deprecated: Use Decode.
func (m *Manager) RestoreDevice(data []byte) (types.Device, error) {
	return device.RowResult(m.Decode(data, device.ClaimStatus))
}

// RestoreUnfinished is kept for programs that use package types.
//
// Deprecated: Use Decode.
func (m *Manager) RestoreUnfinished(data []byte) (types.Device, error) {
	return device.RowResult(m.Decode(data, device.UncommittedJournal))
}

// Builtin lets package device distinguish the manager from a program's type that embeds it.
func (m *Manager) Builtin() device.Manager { return m }
