// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

// An application's own devices and managers implement only the interfaces of package types. This file adds the rest.

import (
	"context"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// From returns a device of a table row or a manager as a [Extended], or nil for nil. Store the argument, not the
// result, so that an application gets its own type back.
func From(d types.Device) Extended {
	if own, ok := d.(Extended); ok || d == nil {
		return own
	}
	return applicationDevice{Device: d}
}

type applicationDevice struct {
	types.Device
	Defaults
}

func (a applicationDevice) Info() Info {
	return Info{
		Traits: Traits{Noun: "a device of the application's own manager"},
		Name:   a.IfName(), KernelIfName: a.KernelIfName(),
	}
}

func (a applicationDevice) Remember(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	if d, ok := a.Device.(types.Rememberer); ok {
		return d.Remember(ctx, cfg)
	}
	return a.Device, nil
}

func (a applicationDevice) Encode(Store) ([]byte, error) { return a.MarshalJSON() }

// FromManager returns an application's manager as a [Manager].
func FromManager(m types.DeviceManager) Manager { return applicationManager{DeviceManager: m} }

type applicationManager struct {
	types.DeviceManager
	ManagerDefaults
}

func (a applicationManager) Decode(data []byte, _ Store) (types.Device, error) {
	return a.RestoreDevice(data)
}
