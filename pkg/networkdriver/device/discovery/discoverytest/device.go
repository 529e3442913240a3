// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package discoverytest provides a device that needs no hardware or kernel, for tests of code that consumes devices.
package discoverytest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// FakeDevice is a device that only has a description. Setup and Free do nothing.
type FakeDevice struct {
	Name    string
	Kernel  string
	Manager types.DeviceManagerType
	PFName  string
	// VF is the index of a VF. A VF has eleven attributes, which are derived from the other fields.
	VF *int `json:",omitempty"`
	// Attributes are the attributes of any other device.
	Attributes map[resourceapi.QualifiedName]resourceapi.DeviceAttribute `json:",omitempty"`
}

var _ device.Extended = &FakeDevice{}

// Devices returns n devices of the manager, named prefix0, prefix1 and so on.
func Devices(manager types.DeviceManagerType, prefix string, n int) []types.Device {
	devs := make([]types.Device, n)
	for i := range devs {
		name := fmt.Sprintf("%s%d", prefix, i)
		devs[i] = &FakeDevice{Name: name, Kernel: name, Manager: manager}
	}
	return devs
}

// VF returns a VF by its number.
func VF(n int) *FakeDevice {
	name := strings.NewReplacer(":", "-", ".", "-").Replace(PCIAddr(n))
	return &FakeDevice{Name: name, Kernel: fmt.Sprintf("ens1f0v%d", n), Manager: types.DeviceManagerTypeSRIOV,
		PFName: "ens1f0", VF: &n}
}

// PCIAddr returns a distinct PCI address for each number.
func PCIAddr(n int) string { return fmt.Sprintf("0000:%02x:%02x.%d", n>>8, n>>3&0x1f, n&7) }

func (d *FakeDevice) IfName() string       { return d.Name }
func (d *FakeDevice) KernelIfName() string { return d.Kernel }

func (d *FakeDevice) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	if d.VF == nil {
		return d.Attributes
	}
	str := func(s string) resourceapi.DeviceAttribute { return resourceapi.DeviceAttribute{StringValue: &s} }
	num := func(n int64) resourceapi.DeviceAttribute { return resourceapi.DeviceAttribute{IntValue: &n} }
	vf := *d.VF
	return map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
		"ifName":                          str(d.Name),
		"kernelIfName":                    str(d.Kernel),
		"mtu":                             num(1500),
		"mac":                             str("02:00:00:00:00:01"),
		"pfName":                          str(d.PFName),
		"vfID":                            num(int64(vf)),
		"vendor":                          str("0x8086"),
		"deviceID":                        str("0x10ca"),
		"driver":                          str("igbvf"),
		"resource.kubernetes.io/pcieRoot": str("pci0000:00"),
		"resource.kubernetes.io/pciBusID": str(PCIAddr(vf)),
	}
}

// Match compares the device manager, the kernel interface name and the PF.
func (d *FakeDevice) Match(filter *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	has := func(allowed []string, value string) bool {
		return len(allowed) == 0 || slices.Contains(allowed, value)
	}
	return has(filter.DeviceManagers, d.Manager.String()) && has(filter.IfNames, d.Kernel) && has(filter.PfNames, d.PFName)
}

func (d *FakeDevice) Link() nic.Identity                { return nic.Identity{} }
func (d *FakeDevice) HostState() nic.State              { return nic.State{Name: d.Kernel} }
func (d *FakeDevice) Validate(types.DeviceConfig) error { return nil }

func (d *FakeDevice) Setup(context.Context, types.DeviceConfig) (types.Device, error) { return d, nil }
func (d *FakeDevice) Free(context.Context, types.DeviceConfig) error                  { return nil }

// Merge keeps the kernel interface name that discovery cannot see.
func (d *FakeDevice) Merge(prepared types.Device) types.Device {
	merged := *d
	if merged.Kernel == "" {
		merged.Kernel = prepared.KernelIfName()
	}
	return &merged
}

func (d *FakeDevice) Info() device.Info {
	return device.Info{Name: d.Name, KernelIfName: d.Kernel, VF: d.vf()}
}

func (d *FakeDevice) Remember(context.Context, types.DeviceConfig) (types.Device, error) {
	return d, nil
}
func (d *FakeDevice) Exposure(types.DeviceConfig) (types.Exposure, error) {
	return types.Exposure{}, nil
}
func (d *FakeDevice) Rebind(context.Context, device.RebindOptions) error {
	return errors.ErrUnsupported
}
func (d *FakeDevice) Encode(device.Store) ([]byte, error) { return d.MarshalJSON() }

func (d *FakeDevice) MarshalJSON() ([]byte, error) {
	type plain FakeDevice
	return json.Marshal((*plain)(d))
}

func (d *FakeDevice) vf() device.VF {
	if d.VF == nil {
		return device.VF{}
	}
	return device.VF{PFName: d.PFName, Index: *d.VF}
}
