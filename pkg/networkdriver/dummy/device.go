// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dummy

import (
	"context"
	"strconv"
	"strings"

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

// dummyDevice is a dummy interface. Before Prepare, only its name exists.
type dummyDevice struct {
	device.Defaults
	links links
	name  string
	// index is the interface index, or 0 if the device is not prepared.
	index int
	mtu   int
	// mac is empty before Prepare, because the kernel generates it.
	mac string
}

// Info implements [device.Device].
func (d *dummyDevice) Info() device.Info {
	return device.Info{
		Traits: traits, Name: d.name, KernelIfName: d.name, MTU: d.mtu, MAC: d.mac,
		ReadLink: d.identity, ReadHostState: d.hostState,
	}
}

// identity has the alias even before Prepare, but no index.
func (d *dummyDevice) identity() nic.Identity {
	return nic.Identity{Kind: linkKind, Alias: aliasOf(d.name), Index: d.index}
}

// hostState sets NoARP because the kernel creates dummy interfaces that way (dummy_setup in drivers/net/dummy.c).
func (d *dummyDevice) hostState() nic.State {
	if d.index == 0 {
		return nic.State{}
	}
	return nic.State{Name: d.name, MTU: d.mtu, MAC: d.mac, NoARP: true}
}

// Snapshot implements [device.Device]. A dummy interface has no earlier state.
func (d *dummyDevice) Snapshot(context.Context, types.DeviceConfig) (device.Device, error) {
	return d, nil
}

// Prepare implements [device.Device]. It creates the interface, even if an earlier one was destroyed with a pod's
// network namespace. It replaces an interface that an interrupted Prepare left behind.
func (d *dummyDevice) Prepare(ctx context.Context, cfg types.DeviceConfig) (device.Device, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := d.Info().Validate(cfg); err != nil {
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

// Release implements [device.Device].
func (d *dummyDevice) Release(ctx context.Context, _ types.DeviceConfig, _ device.ReleaseOptions) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return d.links.delete(d.name)
}

// WithPrepared implements [device.Device]. A scan does not look for created interfaces, which are usually in pods.
func (d *dummyDevice) WithPrepared(prepared device.Device) device.Device {
	p, ok := device.As[*dummyDevice](prepared)
	if !ok || p.name != d.name {
		return d
	}
	return &dummyDevice{links: d.links, name: d.name, mtu: p.mtu, mac: p.mac}
}
