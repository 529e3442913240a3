// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// AddressStep checks or obtains the IP addresses of an interface on its L2 segment, as an address probe or a DHCP
// client does. It runs after all of a pod's interfaces have moved and before the pod's containers may start.
type AddressStep interface {
	// Applies reports whether the step runs for the device. The executor calls it only for a device that has an
	// interface and joins a network. It must not block, and its answer must not depend on what Run changes.
	Applies(row *tables.DRAAllocation) bool
	// Run works on the interface that row.Attachment describes. The interface is up, possibly without a carrier yet,
	// and does not have the network's addresses and routes. The executor adds the addresses and routes of the last
	// saved network afterwards. The function save writes a changed copy of row.Config.Joined to the journal, and that
	// write stays in effect if Run fails. Before writing, save removes from the interface the addresses that the copy
	// lacks.
	//
	// Run may take seconds, and runs concurrently for different devices. It must return when the context ends, which
	// happens when the sandbox stops, another device of the pod fails, or [MoveTimeout] has passed. After an error, all
	// of the pod's devices return to the host and the attach is retried. The error does not mark the node as Degraded.
	//
	// Run is called for every attach of the device. If the agent was killed before it opened the gate, the interface
	// may already have the saved addresses.
	Run(ctx context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error
}

// addressStepError is the failure of an [AddressStep].
type addressStepError struct{ error }

func (e addressStepError) Unwrap() error { return e.error }

var errOtherDeviceFailed = errors.New("another device of the pod has failed")

// addressSteps returns the steps that apply to the row's device.
func (e *Executor) addressSteps(row *tables.DRAAllocation) []AddressStep {
	if row.Config.Joined == nil || row.PreparedDevice.Link().IsZero() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(e.deps.AddressSteps), func(s AddressStep) bool { return !s.Applies(row) })
}

// configForMove returns the configuration with which the row's link enters a pod. The configuration has no addresses
// and routes if a step has yet to confirm them, so that the pod never answers for an address that belongs to another
// host.
func (e *Executor) configForMove(row *tables.DRAAllocation) types.DeviceConfig {
	config := configWithMAC(row)
	if len(e.addressSteps(row)) > 0 {
		network := *config.Joined
		network.Addresses, network.Routes, network.Lease = nil, nil, nil
		config.Joined = &network
	}
	return config
}

// runAddressSteps runs the steps of devices that have moved into the sandbox. The first failure cancels the others.
func (e *Executor) runAddressSteps(ctx context.Context, moves []*move, s Sandbox) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	concurrently(filter(moves, func(m *move) bool { return len(e.addressSteps(m.now)) > 0 }), func(m *move) {
		if err := e.configureAddresses(ctx, m, s); err != nil && !errors.Is(context.Cause(ctx), errOtherDeviceFailed) {
			m.err = err
			cancel(errOtherDeviceFailed)
		}
	})
}

// configureAddresses runs the steps of one device, and then adds its addresses and routes.
func (e *Executor) configureAddresses(ctx context.Context, m *move, s Sandbox) error {
	var saveErr error
	save := func(network *types.Network) error {
		next := m.now.With(func(r *tables.DRAAllocation) { r.Config.Joined = network })
		if saveErr = e.removeFormerAddresses(next.Attachment, m.now.Config, next.Config); saveErr == nil {
			saveErr = e.deps.Journal.Save(next, true)
		}
		if saveErr == nil {
			m.now = next
		}
		return saveErr
	}
	for _, step := range e.addressSteps(m.now) {
		switch err := step.Run(ctx, m.now, save); {
		case saveErr != nil:
			return fmt.Errorf("change the device's addresses: %w", saveErr)
		case err != nil:
			return addressStepError{err}
		}
	}
	if m.now.Config.Lease() != nil {
		if err := e.deps.Interfaces.ApplyLease(m.now.Attachment, m.now.Config); err != nil {
			return addressStepError{err}
		}
	}
	// The link is in the pod, so this only adds the configuration that it lacks. Index 0 matches no link on the host.
	attachment, err := e.deps.Links.Attach(ctx, s.NetNS, m.now.PreparedDevice, 0, m.now.Config)
	if err != nil {
		return err
	}
	attachment.Again = m.now.Attachment.Again
	m.now.Attachment = s.holds(attachment)
	return nil
}
