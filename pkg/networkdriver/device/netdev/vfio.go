// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"context"
	"errors"
	"fmt"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/nic/vfio"
	"github.com/cilium/networkdriver/pkg/problem"
)

// boundNIC is a physical NIC that a claim has on vfio-pci. It has no interface.
type boundNIC struct {
	device.Defaults
	// snapshot is the NIC as it was found. If the NIC was on vfio-pci already, its Original is empty.
	snapshot *NIC
	vfioState
}

// vfioState is stored only in the journal.
type vfioState struct {
	// Minors is the last result of [vfio.Binder.Bind].
	Minors []int `json:"minors,omitempty"`
	// IfIndex is the index of the original interface. The interface of a rebound NIC has another one.
	IfIndex int `json:"ifIndex,omitempty"`
	// NoOverride is the argument for [vfio.Binder.Revoke].
	NoOverride bool `json:"noOverride,omitempty"`
}

func newBoundNIC(snapshot *NIC, state vfioState) *boundNIC {
	snapshot = snapshot.beforeRebind()
	snapshot.isBindable = true
	if snapshot.Vendor == virtioVendor { // Another NIC can take the virtio device's number, which is the owner's key.
		snapshot.id = nic.PCI(snapshot.Addr)
	}
	return &boundNIC{snapshot: snapshot, vfioState: state}
}

// snapshotForVFIO checks that the claim may have the NIC on vfio-pci, and changes nothing.
func (d *NIC) snapshotForVFIO(ctx context.Context, cfg types.DeviceConfig) (*boundNIC, error) {
	m := d.manager
	if !m.allowsVFIO(d) {
		err := problem.Errorf("driver: its pool does not allow %s for physical NICs", cfg.Driver).
			Fix("ask an administrator to set allowVFIO: true in the pool")
		return nil, problem.Unsupported(err)
	}
	if d.isPrebound() {
		return m.snapshotPrebound(d.Addr)
	}
	if err := d.checkCanUnbind(); err != nil {
		return nil, err
	}
	if _, err := m.binder().CheckOverride(d.Addr, ""); err != nil {
		return nil, err
	}
	found, err := d.snapshot(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return newBoundNIC(found, vfioState{IfIndex: found.hostIndex()}), nil
}

// hostIndex returns the index of the NIC's interface on the host, or 0.
func (d *NIC) hostIndex() int {
	host, link, err := d.onHost()
	if err != nil {
		return 0
	}
	defer host.Close()
	if link == nil {
		return 0
	}
	return link.Attrs().Index
}

func (m *Manager) snapshotPrebound(addr string) (*boundNIC, error) {
	c, err := m.sysfs.function(addr)
	if err == nil {
		err = errors.Join(m.binder().CheckBound(addr), m.checkFunction(c))
	}
	if err != nil {
		return nil, fmt.Errorf("driver: %w", err)
	}
	override, err := m.bus.Override(addr)
	if err != nil {
		return nil, err
	}
	found := m.device(c)
	found.Original = &Original{}
	return newBoundNIC(found, vfioState{NoOverride: override == ""}), nil
}

// Info implements [device.Extended].
func (b *boundNIC) Info() device.Info {
	published := b.snapshot.withAttributesOf(b.snapshot)
	info := published.Info()
	info.ReadRDMADevice = nil
	info.RDMAName = ""
	info.FreeWith = b.freeWith
	info.ForNewInterface = nil
	info.CheckConfig = func(cfg types.DeviceConfig) error {
		if cfg.Driver == "" {
			return errors.New("driver: the NIC was prepared for " + v2alpha1.DriverVFIO)
		}
		return published.checkConfig(cfg)
	}
	return info
}

// These methods of [device.Extended] follow from Info and Encode.

func (b *boundNIC) IfName() string                        { return b.snapshot.name() }
func (b *boundNIC) KernelIfName() string                  { return b.snapshot.KernelIfaceName }
func (b *boundNIC) Attrs() types.Attributes               { return b.Info().Attributes() }
func (b *boundNIC) Validate(cfg types.DeviceConfig) error { return b.Info().Validate(cfg) }
func (b *boundNIC) MarshalJSON() ([]byte, error)          { return b.Encode(device.ClaimStatus) }
func (b *boundNIC) Link() nic.Identity                    { return nic.Identity{} }
func (b *boundNIC) HostState() nic.State                  { return nic.State{} }

func (b *boundNIC) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool { return b.Info().Match(f) }

// Remember implements [device.Extended].
func (b *boundNIC) Remember(context.Context, types.DeviceConfig) (types.Device, error) {
	return b, nil
}

// Merge implements [device.Extended]. No scan returns this type.
func (b *boundNIC) Merge(types.Device) types.Device { return b }

// Setup implements [device.Extended]. If the driver cannot be bound, Free cleans up.
func (b *boundNIC) Setup(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	if err := b.Validate(cfg); err != nil {
		return nil, err
	}
	prepared, err := b.bind(ctx)
	if err != nil {
		return nil, fmt.Errorf("set up NIC %s: %w", b.snapshot.Addr, err)
	}
	return prepared, nil
}

func (b *boundNIC) bind(ctx context.Context) (_ *boundNIC, err error) {
	bound := newBoundNIC(b.snapshot, b.vfioState)
	d := bound.snapshot
	m := b.snapshot.manager
	if isInstalled, err := d.isInstalled(); !isInstalled {
		if err != nil {
			return nil, err
		}
		return nil, errors.New("it was removed, or replaced with another card")
	}
	d.iommuGroup, err = m.binder().Group(d.Addr)
	if err != nil { // A NIC that was plugged in again has a new group.
		return nil, err
	}
	if _, err := m.owners.Take(d.ownerKey(), d.name()); err != nil {
		return nil, err
	}
	m.drivers.originals.Keep(d.Addr, d)
	if err := m.binder().CheckUsable(d.Addr); err != nil {
		return nil, fmt.Errorf("driver: %w", err)
	}
	if drift := m.binder().CheckBound(d.Addr); drift != nil && d.Original.Own == nil {
		return nil, problem.Errorf("driver: %w", drift).Fix("bind %s again", v2alpha1.DriverVFIO)
	} else if drift != nil {
		if err := d.unbindForVFIO(ctx); err != nil {
			return nil, err
		}
	}
	bound.Minors, err = m.binder().Bind(ctx, d.Addr, d.Driver, b.Minors)
	return bound, err
}

func (d *NIC) unbindForVFIO(ctx context.Context) error {
	driver, err := d.manager.bus.Driver(d.Addr)
	if err == nil && driver != "" {
		err = d.checkCanUnbind()
	}
	if err == nil {
		err = d.manager.binder().CheckMinor(d.Addr)
	}
	if err == nil {
		err = d.removeHops()
	}
	if err != nil {
		return err
	}
	return d.manager.binder().UnbindFor(ctx, d.Addr, v2alpha1.DriverVFIO)
}

// Exposure implements [device.Extended].
func (b *boundNIC) Exposure(cfg types.DeviceConfig) (types.Exposure, error) {
	d := b.snapshot
	e := types.Exposure{Address: d.Addr, Nodes: vfio.Files(*d.iommuGroup), IOMMUGroup: d.iommuGroup}
	if cfg.Vhost {
		e.Nodes = append(e.Nodes, vfio.VhostFiles()...)
	}
	return e, nil
}

// Free implements [device.Extended].
func (b *boundNIC) Free(ctx context.Context, cfg types.DeviceConfig) error {
	return b.freeWith(ctx, cfg, nil)
}

func (b *boundNIC) freeWith(ctx context.Context, cfg types.DeviceConfig, restoreLink device.RestoreLink) error {
	d := b.snapshot
	m := b.snapshot.manager
	m.drivers.DropMinors(d.Addr) // the claim's containers have exited
	if _, isTaken := errors.AsType[*nicowner.TakenError](m.owners.CheckFree(d.ownerKey())); isTaken {
		return nil // Setup has failed for that reason, before any change.
	}
	m.drivers.originals.Keep(d.Addr, d)
	var err error
	switch {
	case d.isPrebound():
		err = m.binder().Revoke(ctx, d.Addr, b.NoOverride, m.view)
	case b.hasOriginalInterface(ctx): // The node may have started to use it.
		err = m.binder().Restore(ctx, d.Addr, d.pciDriver(), nil)
	default:
		return d.freeWith(ctx, cfg, restoreLink)
	}
	if err == nil {
		err = m.owners.GiveUp(d.ownerKey())
	}
	if err != nil {
		return fmt.Errorf("free NIC %s: %w", d.Addr, err)
	}
	m.drivers.originals.Forget(d.Addr)
	return nil
}

// hasOriginalInterface reports whether Setup has changed nothing but driver_override.
func (b *boundNIC) hasOriginalInterface(ctx context.Context) bool {
	d := b.snapshot
	unlock, err := d.manager.drivers.Changes.Lock(ctx, d.Addr) // The unbind of a cancelled Setup may still run.
	if err != nil {
		return false
	}
	defer unlock()
	return d.Original.Own != nil && !d.Original.Own.config().HasHops() && b.IfIndex != 0 && d.hostIndex() == b.IfIndex
}
