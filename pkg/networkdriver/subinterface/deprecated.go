// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file implements the deprecated interfaces of package types.

package subinterface

import (
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

var (
	_ types.Shared = parentRow{}
	_ types.Share  = linkRow{}
	_ types.Noted  = linkRow{}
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
	l, err := m.decode(data)
	return device.RowResult(l, err)
}

// linkRow is a subinterface with the optional interfaces that programs outside the agent may assert.
type linkRow struct {
	device.RowDevice
	link *link
}

// Row is the result of [device.Row].
func (l *link) Row() types.Device { return linkRow{device.NewRowDevice(l), l} }

func (r linkRow) SharedName() string           { return r.link.of }
func (r linkRow) MarshalNote() ([]byte, error) { return r.link.Encode(device.Journal) }

func (r linkRow) RestoreNote(data []byte) (types.Device, error) {
	return device.RowResult(r.link.withJournalData(data))
}

// parentRow is the equivalent of [linkRow] for a parent.
type parentRow struct {
	device.RowDevice
	parent *parent
}

// Row is the result of [device.Row].
func (p *parent) Row() types.Device { return parentRow{device.NewRowDevice(p), p} }

func (r parentRow) Shares() int     { return r.parent.Links }
func (r parentRow) Ports() []string { return r.parent.Info().Ports }

func (r parentRow) Share(name, owner string) types.Device {
	return device.Row(r.parent.newShare(name, owner))
}

// Builtin lets package device distinguish the manager from a program's type that embeds it.
func (m *Manager) Builtin() device.Manager { return m }
