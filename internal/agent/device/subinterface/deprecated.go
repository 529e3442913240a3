// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file implements the deprecated interfaces of package types.

package subinterface

import (
	"context"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

var (
	_ types.Shared = (*parent)(nil)
	_ types.Share  = (*link)(nil)
	_ types.Noted  = (*link)(nil)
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

// IfName is kept for programs that use package types.
//
// Deprecated: Use Info.
func (l *link) IfName() string { return l.Info().Name }

// KernelIfName is kept for programs that use package types.
//
// Deprecated: Use Info.
func (l *link) KernelIfName() string { return l.Info().KernelIfName }

// Attrs is kept for programs that use package types.
//
// Deprecated: Use Info.
func (l *link) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	return l.Info().Attributes()
}

// Match is kept for programs that use package types.
//
// Deprecated: Use Info.
func (l *link) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool { return l.Info().Match(f) }

// Link is kept for programs that use package types.
//
// Deprecated: Use Info.
func (l *link) Link() nic.Identity { return l.Info().Link() }

// HostState is kept for programs that use package types.
//
// Deprecated: Use Info.
func (l *link) HostState() nic.State { return l.Info().HostState() }

// Validate is kept for programs that use package types.
//
// Deprecated: Use Info.
func (l *link) Validate(cfg types.DeviceConfig) error { return l.Info().Validate(cfg) }

// Setup is kept for programs that use package types.
//
// Deprecated: Use Prepare.
func (l *link) Setup(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	return device.RowResult(l.Prepare(ctx, cfg))
}

// Free is kept for programs that use package types.
//
// Deprecated: Use Release.
func (l *link) Free(ctx context.Context, cfg types.DeviceConfig) error {
	return l.Release(ctx, cfg, device.ReleaseOptions{})
}

// Merge is kept for programs that use package types.
//
// Deprecated: Use WithPrepared.
func (l *link) Merge(prepared types.Device) types.Device {
	return device.Row(l.WithPrepared(device.From(prepared)))
}

// MarshalJSON is kept for programs that use package types.
//
// Deprecated: Use Encode.
func (l *link) MarshalJSON() ([]byte, error) { return l.Encode(device.ClaimStatus) }

// MarshalNote is kept for programs that use package types.
//
// Deprecated: Use Encode.
func (l *link) MarshalNote() ([]byte, error) { return l.Encode(device.Journal) }

// RestoreNote is kept for programs that use package types.
//
// Deprecated: Use [Manager.Decode].
func (l *link) RestoreNote(data []byte) (types.Device, error) {
	return device.RowResult(l.withJournalData(data))
}

// SharedName is kept for programs that use package types.
//
// Deprecated: Use Info.
func (l *link) SharedName() string { return l.of }

// IfName is kept for programs that use package types.
//
// Deprecated: Use Info.
func (p *parent) IfName() string { return p.Info().Name }

// KernelIfName is kept for programs that use package types.
//
// Deprecated: Use Info.
func (p *parent) KernelIfName() string { return p.Info().KernelIfName }

// Attrs is kept for programs that use package types.
//
// Deprecated: Use Info.
func (p *parent) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	return p.Info().Attributes()
}

// Match is kept for programs that use package types.
//
// Deprecated: Use Info.
func (p *parent) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool { return p.Info().Match(f) }

// Link is kept for programs that use package types.
//
// Deprecated: Use Info.
func (p *parent) Link() nic.Identity { return p.Info().Link() }

// HostState is kept for programs that use package types.
//
// Deprecated: Use Info.
func (p *parent) HostState() nic.State { return p.Info().HostState() }

// Validate is kept for programs that use package types.
//
// Deprecated: Use Info.
func (p *parent) Validate(cfg types.DeviceConfig) error { return p.Info().Validate(cfg) }

// Setup is kept for programs that use package types.
//
// Deprecated: Use Prepare.
func (p *parent) Setup(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	return device.RowResult(p.Prepare(ctx, cfg))
}

// Free is kept for programs that use package types.
//
// Deprecated: Use Release.
func (p *parent) Free(ctx context.Context, cfg types.DeviceConfig) error {
	return p.Release(ctx, cfg, device.ReleaseOptions{})
}

// Merge is kept for programs that use package types.
//
// Deprecated: Use WithPrepared.
func (p *parent) Merge(prepared types.Device) types.Device {
	return device.Row(p.WithPrepared(device.From(prepared)))
}

// MarshalJSON is kept for programs that use package types.
//
// Deprecated: Use Encode.
func (p *parent) MarshalJSON() ([]byte, error) { return p.Encode(device.ClaimStatus) }

// Shares is kept for programs that use package types.
//
// Deprecated: Use Info.
func (p *parent) Shares() int { return p.Links }

// Share is kept for programs that use package types.
//
// Deprecated: Use Info.
func (p *parent) Share(name, owner string) types.Device { return device.Row(p.newShare(name, owner)) }

// Ports is kept for programs that use package types.
//
// Deprecated: Use Info.
func (p *parent) Ports() []string { return p.Info().Ports }
