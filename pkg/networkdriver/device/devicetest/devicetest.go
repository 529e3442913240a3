// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package devicetest helps tests to call and to fake a [device.Extended].
package devicetest

import (
	"context"
	"encoding/json"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// From applies [device.From] to the result of a call that can fail.
func From(d types.Device, err error) (device.Extended, error) { return device.From(d), err }

// FakeDevice is a device that has only a description and the identity of an interface. Its steps do nothing.
type FakeDevice struct {
	device.Defaults
	Description device.Info
	ID          nic.Identity
}

var _ device.Extended = FakeDevice{}

func (d FakeDevice) Info() device.Info                     { return d.Description }
func (d FakeDevice) IfName() string                        { return d.Description.Name }
func (d FakeDevice) KernelIfName() string                  { return d.Description.KernelIfName }
func (d FakeDevice) Attrs() types.Attributes               { return d.Description.Attributes() }
func (d FakeDevice) Validate(cfg types.DeviceConfig) error { return d.Description.Validate(cfg) }
func (d FakeDevice) Link() nic.Identity                    { return d.ID }
func (d FakeDevice) HostState() nic.State                  { return nic.State{} }
func (d FakeDevice) Merge(types.Device) types.Device       { return d }
func (d FakeDevice) MarshalJSON() ([]byte, error)          { return json.Marshal(d.IfName()) }
func (d FakeDevice) Encode(device.Store) ([]byte, error)   { return d.MarshalJSON() }

func (d FakeDevice) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	return d.Description.Match(f)
}
func (d FakeDevice) Remember(context.Context, types.DeviceConfig) (types.Device, error) {
	return d, nil
}
func (d FakeDevice) Setup(context.Context, types.DeviceConfig) (types.Device, error) { return d, nil }
func (d FakeDevice) Free(context.Context, types.DeviceConfig) error                  { return nil }
