// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podtest

import (
	"context"
	"encoding/json"
	"errors"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// FakeDevice is a prepared device for a Mover, which uses only a device's identity and host state.
type FakeDevice struct {
	Name string
	Peer string // the other end of the veth pair, which stays on the host
	ID   nic.Identity
	Host nic.State
}

func (d FakeDevice) IfName() string                                                   { return d.Name }
func (d FakeDevice) KernelIfName() string                                             { return d.Host.Name }
func (d FakeDevice) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute { return nil }
func (d FakeDevice) Match(*v2alpha1.CiliumNetworkDriverDeviceFilter) bool             { return false }
func (d FakeDevice) Link() nic.Identity                                               { return d.ID }
func (d FakeDevice) HostState() nic.State                                             { return d.Host }
func (d FakeDevice) Validate(types.DeviceConfig) error                                { return nil }
func (d FakeDevice) Setup(context.Context, types.DeviceConfig) (types.Device, error)  { return d, nil }
func (d FakeDevice) Free(context.Context, types.DeviceConfig) error                   { return nil }
func (d FakeDevice) Merge(types.Device) types.Device                                  { return d }

func (d FakeDevice) Info() device.Info {
	return device.Info{Name: d.Name, KernelIfName: d.Host.Name}
}

func (d FakeDevice) Remember(context.Context, types.DeviceConfig) (types.Device, error) {
	return d, nil
}
func (d FakeDevice) Exposure(types.DeviceConfig) (types.Exposure, error) {
	return types.Exposure{}, nil
}
func (d FakeDevice) Rebind(context.Context, device.RebindOptions) error { return errors.ErrUnsupported }
func (d FakeDevice) Encode(device.Store) ([]byte, error)                { return d.MarshalJSON() }

func (d FakeDevice) MarshalJSON() ([]byte, error) { return json.Marshal(d.Name) }

// Addressed is a device with addresses of its own on the host.
type Addressed struct {
	FakeDevice
	Own nic.Addressing
}

func (a Addressed) Info() device.Info {
	info := a.FakeDevice.Info()
	info.Addressing = a.Own
	return info
}
