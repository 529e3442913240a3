// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dummy

import (
	"context"
	"strconv"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

const (
	// defaultMTU is the MTU that the kernel gives a dummy interface (ETH_DATA_LEN).
	defaultMTU = 1500
	// maxMTU is larger than any real MTU. It rejects absurd values in a record.
	maxMTU = 1 << 20
)

func nameOf(i int) string { return linkKind + strconv.Itoa(i) }

// validName reports whether a device of this manager can have the name.
func validName(name string) bool {
	number, ok := strings.CutPrefix(name, linkKind)
	i, err := strconv.Atoi(number)
	return ok && err == nil && i >= 0 && i < MaxCount && name == nameOf(i)
}

var traits = device.Traits{
	Manager:        types.DeviceManagerTypeDummy,
	Noun:           "a dummy interface",
	Parameters:     device.InterfaceParameters("mac"),
	IgnoresPFNames: true,
}

// dummyDevice is a dummy interface. Before Setup, only its name exists.
type dummyDevice struct {
	device.Defaults
	links links
	name  string
	// index is the interface index, or 0 if the device is not prepared.
	index int
	mtu   int
	// mac is empty before Setup, because the kernel generates it.
	mac string
}

// Info implements [device.Extended].
func (d *dummyDevice) Info() device.Info {
	return device.Info{
		Traits: traits, Name: d.name, KernelIfName: d.name, MTU: d.mtu, MAC: d.mac,
	}
}

// These methods of [device.Extended] follow from Info and Encode.

func (d *dummyDevice) IfName() string                        { return d.name }
func (d *dummyDevice) KernelIfName() string                  { return d.name }
func (d *dummyDevice) Attrs() types.Attributes               { return d.Info().Attributes() }
func (d *dummyDevice) Validate(cfg types.DeviceConfig) error { return d.Info().Validate(cfg) }
func (d *dummyDevice) MarshalJSON() ([]byte, error)          { return d.Encode(device.ClaimStatus) }

func (d *dummyDevice) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	return d.Info().Match(f)
}

// Link has the alias even before Setup, but no index.
func (d *dummyDevice) Link() nic.Identity {
	return nic.Identity{Kind: linkKind, Alias: aliasOf(d.name), Index: d.index}
}

// HostState sets NoARP because the kernel creates dummy interfaces that way (dummy_setup in drivers/net/dummy.c).
func (d *dummyDevice) HostState() nic.State {
	if d.index == 0 {
		return nic.State{}
	}
	return nic.State{Name: d.name, MTU: d.mtu, MAC: d.mac, NoARP: true}
}

// Remember implements [device.Extended]. A dummy interface has no earlier state.
func (d *dummyDevice) Remember(context.Context, types.DeviceConfig) (types.Device, error) {
	return d, nil
}

// Setup implements [device.Extended]. It creates the interface, even if an earlier one was destroyed with a pod's
// network namespace. It replaces an interface that an interrupted Setup left behind.
func (d *dummyDevice) Setup(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := d.Validate(cfg); err != nil {
		return nil, err
	}
	created, err := d.links.create(d.name, d.index)
	if err != nil {
		return nil, err
	}
	if created.index == d.index {
		return d, nil
	}
	return &dummyDevice{links: d.links, name: d.name, index: created.index, mtu: created.mtu, mac: created.mac}, nil
}

// Free implements [device.Extended].
func (d *dummyDevice) Free(ctx context.Context, _ types.DeviceConfig) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return d.links.delete(d.name)
}

// Merge implements [device.Extended]. A scan does not look for created interfaces, which are usually in pods.
func (d *dummyDevice) Merge(prepared types.Device) types.Device {
	p, ok := prepared.(*dummyDevice)
	if !ok || p.name != d.name {
		return d
	}
	return &dummyDevice{links: d.links, name: d.name, mtu: p.mtu, mac: p.mac}
}
