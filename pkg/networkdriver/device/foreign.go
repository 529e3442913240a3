// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ForeignKind returns the kind of an application's own manager. The NodeConfig has no section for that kind, so the
// kind is always enabled, and one manager serves until the agent stops.
func ForeignKind(name types.DeviceManagerType, newManager func(types.Node) types.DeviceManager) Kind {
	return Kind{
		Type: name, IsOptional: true,
		Config: func(*v2alpha1.CiliumNetworkDriverDeviceManagerConfig) any { return struct{}{} },
		Start: func(node types.Node) func(any) Manager {
			m := &foreignManager{name: name, log: node.Logger}
			if err := m.build(func() types.DeviceManager { return newManager(node) }); err != nil {
				m.Manager = FromManager(unbuiltManager{name: name, err: err})
			}
			return func(any) Manager { return m }
		},
	}
}

// foreignManager keeps an application's manager that cannot be built, run or restored from stopping the other kinds.
type foreignManager struct {
	Manager
	name types.DeviceManagerType
	log  *slog.Logger
}

func (m *foreignManager) build(newManager func() types.DeviceManager) (err error) {
	defer m.recoverAs(&err)
	m.Manager = FromManager(newManager())
	if own := m.Type(); own != m.name {
		return problem.Errorf("device manager %s has the type %q", m.name, own).
			Fix("pass the same name to NewDeviceKind")
	}
	return nil
}

func (m *foreignManager) Run(ctx context.Context, publish func(types.Snapshot)) (err error) {
	defer m.recoverAs(&err)
	return m.Manager.Run(ctx, publish)
}

// Decode survives a panic, because untrusted data could otherwise keep the agent from ever starting.
func (m *foreignManager) Decode(data []byte, from Store) (d types.Device, err error) {
	defer m.recoverAs(&err)
	d, err = m.Manager.Decode(data, from)
	if err == nil && d == nil {
		err = fmt.Errorf("device manager %s has restored no device", m.name)
	}
	return d, err
}

func (m *foreignManager) RestoreDevice(data []byte) (types.Device, error) {
	return m.Decode(data, ClaimStatus)
}

// recoverAs turns a panic into an error. It works only if it is deferred directly.
func (m *foreignManager) recoverAs(err *error) {
	if value := recover(); value != nil {
		*err = fmt.Errorf("device manager %s: %w", m.name, panics.Panic{Value: value})
		m.log.Error("A device manager panicked", "error", *err, "stack", string(debug.Stack()))
	}
}

// unbuiltManager reports why a manager could not be built.
type unbuiltManager struct {
	name types.DeviceManagerType
	err  error
}

func (m unbuiltManager) Type() types.DeviceManagerType                   { return m.name }
func (m unbuiltManager) Run(context.Context, func(types.Snapshot)) error { return m.err }
func (m unbuiltManager) RestoreDevice([]byte) (types.Device, error)      { return nil, m.err }
