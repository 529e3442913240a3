// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file supports the implementations of the deprecated optional interfaces.

package device

// This file converts between this package's interfaces and those of package types, which StateDB tables store and
// which programs outside the agent implement. It holds every type assertion on devices and managers.

import (
	"cmp"
	"context"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// From returns the device that a table row holds. It returns nil if the argument is nil. From(Row(d)) is d.
func From(d types.Device) Device {
	if native, ok := unwrap(d); ok {
		return native
	}
	return adaptedDevice{d}
}

// unwrap does the work of [From] for a nil argument and for the agent's own devices. It returns false for a device that
// needs an adapter.
func unwrap(d types.Device) (Device, bool) {
	switch d := d.(type) {
	case nil:
		return nil, true
	case interface{ wrapped() Device }:
		return d.wrapped(), true
	case Device:
		return d, !embedsBuiltin(d)
	}
	return nil, false
}

// embedsBuiltin reports whether a program's type embeds one of the agent's devices or managers. Such a type
// inherits this package's interface, but overrides the methods of package types. Only an adapter calls those.
func embedsBuiltin[T comparable](v T) bool {
	b, ok := any(v).(embeddable[T])
	return ok && b.Builtin() != v
}

// embeddable is a device or manager whose type has a public name. Builtin returns its receiver.
type embeddable[T any] interface{ Builtin() T }

// Row returns the device in the form that table rows hold. It returns nil if the argument is nil. Row(From(d)) is d.
func Row(d Device) types.Device {
	switch d := d.(type) {
	case nil:
		return nil
	case adaptedDevice:
		return d.device
	case types.Device:
		return d
	case interface{ Row() types.Device }:
		return d.Row()
	}
	return NewRowDevice(d)
}

// InfoOf describes the device that a table row holds. It returns the zero Info if the argument is nil.
func InfoOf(d types.Device) Info {
	if d == nil {
		return Info{}
	}
	return From(d).Info()
}

// Share is a [Device] that is a share of another one. The periodic checks ask each device for its parent many times,
// and a whole [Info] costs far more.
type Share interface {
	// ShareOf returns [Info.ShareOf].
	ShareOf() string
}

// SharingOf returns [Info.ShareOf] and [Info.Shares] for the device that a table row holds. Unlike [InfoOf], it calls
// no unrelated method of a [types.Device], so a table index can use it with a device that implements only some methods.
func SharingOf(d types.Device) (shareOf string, shares int) {
	if native, ok := unwrap(d); ok {
		if share, ok := native.(Share); ok {
			return share.ShareOf(), 0
		}
		i := InfoOf(d)
		return i.ShareOf, i.Shares
	}
	if d, ok := d.(types.Share); ok {
		shareOf = d.SharedName()
	}
	if d, ok := d.(types.Shared); ok {
		shares = d.Shares()
	}
	return shareOf, shares
}

// ShareOf returns the first result of [SharingOf].
func ShareOf(d types.Device) string {
	shareOf, _ := SharingOf(d)
	return shareOf
}

// AttributesOf returns [Info.Attributes] for the device that a table row holds, or nil if the argument is nil. Like
// [SharingOf], it calls no unrelated method.
func AttributesOf(d types.Device) map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	if d == nil {
		return nil
	}
	return d.Attrs()
}

// As returns the device as a kind's own type. The result is false for a device of another kind.
func As[T Device](d Device) (T, bool) {
	own, ok := d.(T)
	return own, ok
}

// adaptedDevice is a [Device] that is implemented by a [types.Device] and its optional interfaces.
type adaptedDevice struct{ device types.Device }

func (a adaptedDevice) Info() Info {
	var i Info
	if d, ok := a.device.(embeddable[Device]); ok {
		i = d.Builtin().Info()
	}
	i.Name, i.KernelIfName, i.adapted = a.device.IfName(), a.device.KernelIfName(), a.device
	i.Noun = cmp.Or(i.Noun, "a device of the application's own manager")
	_, i.Rebindable = a.device.(types.Renewable)
	if d, ok := a.device.(types.Owned); ok {
		i.OwnerKey = d.NIC()
	}
	if d, ok := a.device.(types.Addressed); ok {
		i.Addressing = d.Addressing()
	}
	if d, ok := a.device.(interface{ RDMADevice() rdma.Device }); ok {
		i.ReadRDMADevice = d.RDMADevice
	}
	if d, ok := a.device.(types.Shared); ok {
		i.NewShare = func(name, owner string) Device { return From(d.Share(name, owner)) }
	}
	i.ShareOf, i.Shares = SharingOf(a.device)
	if d, ok := a.device.(interface{ Ports() []string }); ok {
		i.Ports = d.Ports()
	}
	if d, ok := a.device.(interface{ PF() (string, int) }); ok {
		i.VF.PFName, i.VF.Index = d.PF()
	}
	return i
}

func adaptedExposes(d types.Device, cfg types.DeviceConfig) bool {
	exposed, ok := d.(types.Exposed)
	return ok && exposed.Exposes(cfg)
}

func (a adaptedDevice) Snapshot(ctx context.Context, cfg types.DeviceConfig) (Device, error) {
	d, ok := a.device.(types.Rememberer)
	if !ok {
		return a, nil
	}
	return fromResult(d.Remember(ctx, cfg))
}

func (a adaptedDevice) Prepare(ctx context.Context, cfg types.DeviceConfig) (Device, error) {
	return fromResult(a.device.Setup(ctx, cfg))
}

func (a adaptedDevice) Exposure(cfg types.DeviceConfig) (types.Exposure, error) {
	if d, ok := a.device.(types.Exposed); ok {
		return d.Exposure(cfg)
	}
	return types.Exposure{}, nil
}

func (a adaptedDevice) Rebind(ctx context.Context, opts RebindOptions) (err error) {
	d, ok := a.device.(types.Renewable)
	if !ok {
		return errNotRebindable
	}
	if opts.Checkpoint != nil {
		if d, err = d.Spend(ctx); err != nil {
			return err
		}
		if err := opts.Checkpoint(From(d)); err != nil {
			return err
		}
	}
	return d.Renew(ctx, opts.Resume)
}

func (a adaptedDevice) Release(ctx context.Context, cfg types.DeviceConfig, opts ReleaseOptions) error {
	d, ok := a.device.(types.Rebindable)
	if !ok {
		return a.device.Free(ctx, cfg)
	}
	restored, err := d.BindBack(ctx)
	if b, ok := d.(embeddable[Device]); ok && err == nil && restored == Row(b.Builtin()) {
		return a.device.Free(ctx, cfg) // the embedded device has not changed
	}
	if err == nil && restored != a.device && opts.RestoreLink != nil {
		err = opts.RestoreLink(From(restored))
	}
	if err != nil {
		return err
	}
	return restored.Free(ctx, cfg)
}

func (a adaptedDevice) WithPrepared(prepared Device) Device {
	return From(a.device.Merge(Row(prepared)))
}

func (a adaptedDevice) Encode(to Store) ([]byte, error) {
	if d, ok := a.device.(types.Noted); ok && to != ClaimStatus {
		return d.MarshalNote()
	}
	return a.device.MarshalJSON()
}

func fromResult(d types.Device, err error) (Device, error) {
	if err != nil {
		return nil, err
	}
	return From(d), nil
}

// RowResult applies [Row] to the result of a call that can fail.
func RowResult(d Device, err error) (types.Device, error) {
	if err != nil {
		return nil, err
	}
	return Row(d), nil
}

// RowDevice is a [types.Device] that is implemented by a [Device]. A kind that must also offer optional interfaces of
// package types embeds it in its own type, and returns that type from a method Row() types.Device.
type RowDevice struct{ device Device }

// NewRowDevice wraps the device.
func NewRowDevice(d Device) RowDevice { return RowDevice{d} }

func (r RowDevice) wrapped() Device { return r.device }

func (r RowDevice) IfName() string                        { return r.device.Info().Name }
func (r RowDevice) KernelIfName() string                  { return r.device.Info().KernelIfName }
func (r RowDevice) Link() nic.Identity                    { return r.device.Info().Link() }
func (r RowDevice) HostState() nic.State                  { return r.device.Info().HostState() }
func (r RowDevice) Validate(cfg types.DeviceConfig) error { return r.device.Info().Validate(cfg) }
func (r RowDevice) MarshalJSON() ([]byte, error)          { return r.device.Encode(ClaimStatus) }

func (r RowDevice) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	return r.device.Info().Attributes()
}

func (r RowDevice) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	return r.device.Info().Match(f)
}

func (r RowDevice) Setup(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	return RowResult(r.device.Prepare(ctx, cfg))
}

func (r RowDevice) Free(ctx context.Context, cfg types.DeviceConfig) error {
	return r.device.Release(ctx, cfg, ReleaseOptions{})
}

func (r RowDevice) Merge(prepared types.Device) types.Device {
	return Row(r.device.WithPrepared(From(prepared)))
}

// FromManager returns a [types.DeviceManager] as a [Manager].
func FromManager(m types.DeviceManager) Manager {
	native, isNative := m.(Manager)
	if isNative && !embedsBuiltin(native) {
		return native
	}
	a := adaptedManager{DeviceManager: m, Checker: ManagerDefaults{}, Examiner: ManagerDefaults{}}
	if checker, ok := m.(types.Checker); ok {
		a.Checker = checker
	}
	if examiner, ok := m.(types.Examiner); ok {
		a.Examiner, a.reportsHealth = examiner, !isNative || native.ReportsHealth()
	}
	return a
}

// adaptedManager is a [Manager] that is implemented by a [types.DeviceManager] and its optional interfaces.
type adaptedManager struct {
	types.DeviceManager
	types.Checker
	types.Examiner
	reportsHealth bool
}

func (a adaptedManager) ReportsHealth() bool { return a.reportsHealth }

func (a adaptedManager) Decode(data []byte, from Store) (Device, error) {
	d, err := a.RestoreDevice(data)
	if m, ok := a.DeviceManager.(types.Unfinished); ok && err != nil && from == UncommittedJournal {
		d, err = m.RestoreUnfinished(data)
	}
	if noted, ok := d.(types.Noted); ok && err == nil && from != ClaimStatus {
		d, err = noted.RestoreNote(data)
	}
	return fromResult(d, err)
}

// NewKind returns a kind whose managers are configured by a C. configOf returns nil if the kind is disabled, and start
// implements [Kind.Start].
func NewKind[C any](
	manager types.DeviceManagerType,
	configOf func(v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *C,
	start func(types.Node) func(*C) Manager,
) Kind {
	return Kind{
		Type: manager,
		Config: func(all *v2alpha1.CiliumNetworkDriverDeviceManagerConfig) any {
			if all == nil {
				return nil
			}
			if c := configOf(*all); c != nil {
				return c
			}
			return nil // return an untyped nil, because c is a typed nil
		},
		Start: func(node types.Node) func(any) Manager {
			newManager := start(node)
			return func(config any) Manager {
				c, _ := config.(*C)
				return newManager(c)
			}
		},
	}
}

// ToKind returns a [Kind] as a [types.Kind]. The kind's managers must also implement [types.DeviceManager], as
// those of the kinds with a public package do.
func ToKind(k Kind) types.Kind {
	return types.Kind{Type: k.Type, Config: k.Config, Start: func(node types.Node) func(any) types.DeviceManager {
		newManager := k.Start(node)
		return func(config any) types.DeviceManager { return newManager(config).(types.DeviceManager) }
	}}
}
