// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file implements the deprecated interfaces of package types.

package sriov

import (
	"context"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

var (
	_ types.DeviceManager = (*Manager)(nil)
	_ types.Renewable     = (*Device)(nil)
	_ types.Owned         = (*Device)(nil)
	_ types.Rememberer    = (*Device)(nil)
	_ types.Noted         = (*Device)(nil)
	_ types.Verbed        = (*Device)(nil)
	_ types.Exposed       = (*Device)(nil)
	_ types.Rebindable    = (*Device)(nil)
)

// RestoreDevice is kept for programs that use package types.
//
// Deprecated: Use Decode.
func (m *Manager) RestoreDevice(data []byte) (types.Device, error) {
	return device.RowResult(m.Decode(data, device.ClaimStatus))
}

// IfName is kept for programs that use package types.
//
// Deprecated: Use Info.
func (d *Device) IfName() string { return d.Info().Name }

// KernelIfName is kept for programs that use package types.
//
// Deprecated: Use Info.
func (d *Device) KernelIfName() string { return d.Info().KernelIfName }

// Attrs is kept for programs that use package types.
//
// Deprecated: Use Info.
func (d *Device) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	return d.Info().Attributes()
}

// Match is kept for programs that use package types.
//
// Deprecated: Use Info.
func (d *Device) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool { return d.Info().Match(f) }

// Link is kept for programs that use package types.
//
// Deprecated: Use Info.
func (d *Device) Link() nic.Identity { return d.Info().Link() }

// HostState is kept for programs that use package types.
//
// Deprecated: Use Info.
func (d *Device) HostState() nic.State { return d.Info().HostState() }

// Validate is kept for programs that use package types.
//
// Deprecated: Use Info.
func (d *Device) Validate(cfg types.DeviceConfig) error { return d.Info().Validate(cfg) }

// Setup is kept for programs that use package types.
//
// Deprecated: Use Prepare.
func (d *Device) Setup(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	return device.RowResult(d.Prepare(ctx, cfg))
}

// Free is kept for programs that use package types.
//
// Deprecated: Use Release.
func (d *Device) Free(ctx context.Context, cfg types.DeviceConfig) error {
	return d.restoreState(ctx, cfg)
}

// Merge is kept for programs that use package types.
//
// Deprecated: Use WithPrepared.
func (d *Device) Merge(prepared types.Device) types.Device {
	return device.Row(d.WithPrepared(device.From(prepared)))
}

// MarshalJSON is kept for programs that use package types.
//
// Deprecated: Use Encode.
func (d *Device) MarshalJSON() ([]byte, error) { return d.Encode(device.ClaimStatus) }

// NIC is kept for programs that use package types.
//
// Deprecated: Use Info.
func (d *Device) NIC() string { return d.Info().OwnerKey }

// RDMADevice is kept for programs that use package types.
//
// Deprecated: Use Info.
func (d *Device) RDMADevice() rdma.Device { return d.Info().RDMADevice() }

// Exposes is kept for programs that use package types.
//
// Deprecated: Use Info.
func (d *Device) Exposes(cfg types.DeviceConfig) bool { return d.Info().Exposes(cfg) }

// Remember is kept for programs that use package types.
//
// Deprecated: Use Snapshot.
func (d *Device) Remember(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	return device.RowResult(d.Snapshot(ctx, cfg))
}

// Renew is kept for programs that use package types.
//
// Deprecated: Use Rebind.
func (d *Device) Renew(ctx context.Context, resume bool) error {
	return d.Rebind(ctx, device.RebindOptions{Resume: resume})
}

// MarshalNote is kept for programs that use package types.
//
// Deprecated: Use Encode.
func (d *Device) MarshalNote() ([]byte, error) { return d.Encode(device.Journal) }

// RestoreNote is kept for programs that use package types.
//
// Deprecated: Use [Manager.Decode].
func (d *Device) RestoreNote(data []byte) (types.Device, error) {
	return device.RowResult(d.withJournalData(data))
}

// PF is kept for programs that use package types.
//
// Deprecated: Use Info.
func (d *Device) PF() (name string, vf int) { return d.PFName, d.VFID }

// BindBack is kept for programs that use package types.
//
// Deprecated: Use Release.
func (d *Device) BindBack(ctx context.Context) (types.Device, error) {
	return device.RowResult(d.restoreDriver(ctx, nil))
}

// Spend is kept for programs that use package types.
//
// Deprecated: Use Rebind.
func (d *Device) Spend(ctx context.Context) (types.Renewable, error) {
	next, err := d.beforeRebind(ctx)
	if err != nil {
		return nil, err
	}
	return next, nil
}

// Builtin lets package device distinguish the manager from a program's type that embeds it.
func (m *Manager) Builtin() device.Manager { return m }

// Builtin lets package device distinguish the device from a program's type that embeds it.
func (d *Device) Builtin() device.Device { return d }
