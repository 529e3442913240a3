// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import (
	"context"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Manager discovers and monitors the devices of one kind.
type Manager interface {
	// DeviceManager's RestoreDevice is Decode for [ClaimStatus]. Package rescan has the loop for Run.
	types.DeviceManager

	// Decode returns the prepared device that [Extended.Encode] wrote to the store. It changes nothing on the node,
	// and it fails for anything that is not a complete device of this kind.
	Decode(data []byte, from Store) (types.Device, error)

	// Check reports for each prepared device how it has drifted from its configuration, or nil. It changes nothing
	// (Setup repairs drift) and reads little, because pod starts wait for it. A [types.WrongVLANError] means that the
	// device is in the wrong VLAN and must leave its pod until it is repaired. A [RepairableDrift] includes a function
	// that repairs the drift.
	Check(ctx context.Context, devices []types.Prepared) []error

	// ReportsHealth is true if the manager implements Examine and WatchLinks. The agent then also reports prepared
	// devices that disappear from the node or have no carrier in their pod.
	ReportsHealth() bool

	// Examine returns the health conditions of each device, or the error that prevented the examination. Unless fresh
	// is true, it may reuse earlier answers that are expensive to get.
	Examine(ctx context.Context, devices []types.Prepared, fresh bool) ([][]types.Fault, []error)

	// WatchLinks calls notify once it is subscribed to link events, and for each event that may change the result
	// of Examine. It returns when the context ends or events were lost.
	WatchLinks(ctx context.Context, notify func()) error
}

// ManagerDefaults implements the methods of [Manager] for devices that cannot drift or fail. Embed it.
type ManagerDefaults struct{}

// Check reports no drift.
func (ManagerDefaults) Check(_ context.Context, devices []types.Prepared) []error {
	return make([]error, len(devices))
}

// ReportsHealth returns false.
func (ManagerDefaults) ReportsHealth() bool { return false }

// Examine reports that every device is healthy.
func (ManagerDefaults) Examine(_ context.Context, devices []types.Prepared, _ bool) ([][]types.Fault, []error) {
	return make([][]types.Fault, len(devices)), make([]error, len(devices))
}

// WatchLinks waits for the context to end.
func (ManagerDefaults) WatchLinks(ctx context.Context, _ func()) error {
	<-ctx.Done()
	return ctx.Err()
}

// Examiners returns the managers that report health, in the form that package health takes.
func Examiners(managers []Manager) map[types.DeviceManagerType]types.Examiner {
	examiners := map[types.DeviceManagerType]types.Examiner{}
	for _, m := range managers {
		if m.ReportsHealth() {
			examiners[m.Type()] = m
		}
	}
	return examiners
}

// Kind tells the agent how to configure and create the managers of one kind of device.
type Kind struct {
	// Type is published and stored, so it must never change.
	Type types.DeviceManagerType
	// Config extracts the kind's part of the configuration, which may be nil. It returns nil if the kind is disabled.
	Config func(*v2alpha1.CiliumNetworkDriverDeviceManagerConfig) any
	// Start is called once. It creates the state that outlives a configuration change, such as locks, and returns a
	// constructor that takes a result of Config. A manager created from nil serves prepared devices but the agent does
	// not call its Run method.
	Start func(types.Node) func(config any) Manager
	// IsOptional lets the agent serve the other kinds if the manager fails before its first inventory.
	IsOptional bool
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
