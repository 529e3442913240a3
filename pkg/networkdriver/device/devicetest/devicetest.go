// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package devicetest helps tests to call and to fake a [device.Device].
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
func From(d types.Device, err error) (device.Device, error) { return device.From(d), err }

// Device is a device that has only a description and the identity of an interface. Its steps do nothing.
type Device struct {
	device.Defaults
	Description device.Info
	ID          nic.Identity
}

var _ device.Device = Device{}

func (d Device) Info() device.Info                     { return d.Description }
func (d Device) IfName() string                        { return d.Description.Name }
func (d Device) KernelIfName() string                  { return d.Description.KernelIfName }
func (d Device) Attrs() types.Attributes               { return d.Description.Attributes() }
func (d Device) Validate(cfg types.DeviceConfig) error { return d.Description.Validate(cfg) }
func (d Device) Link() nic.Identity                    { return d.ID }
func (d Device) HostState() nic.State                  { return nic.State{} }
func (d Device) Merge(types.Device) types.Device       { return d }
func (d Device) MarshalJSON() ([]byte, error)          { return json.Marshal(d.IfName()) }
func (d Device) Encode(device.Store) ([]byte, error)   { return d.MarshalJSON() }

func (d Device) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	return d.Description.Match(f)
}
func (d Device) Remember(context.Context, types.DeviceConfig) (types.Device, error) { return d, nil }
func (d Device) Setup(context.Context, types.DeviceConfig) (types.Device, error)    { return d, nil }
func (d Device) Free(context.Context, types.DeviceConfig) error                     { return nil }
