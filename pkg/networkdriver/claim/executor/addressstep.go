// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// AddressStep checks or obtains the IP addresses of an interface on its L2 segment, as an address probe or a DHCP
// client does. It runs before the pod's containers may start: in a temporary network namespace while the pod has no
// sandbox ([Executor.ConfirmAddresses]), or else after all of the pod's interfaces have moved.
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
	// Every attach of the interface needs a call of its own. If the agent was killed before it opened the gate, the
	// interface may already have the saved addresses.
	Run(ctx context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error
}

// AddressSource is an [AddressStep] that gets addresses from the network, as from a DHCP server or a router. A pod gets
// no sandbox while one of its sources fails.
type AddressSource interface {
	AddressStep
	// ValidUntil returns until when an attach can rely on what Run has saved in the row.
	ValidUntil(row *tables.DRAAllocation) time.Time
	// Abandon releases what Run has saved in the row, if anything, while the link does not have those addresses. It
	// returns the network without them, also after an error.
	Abandon(ctx context.Context, row *tables.DRAAllocation) (*types.Network, error)
}

func sourcesAmong(steps []AddressStep) (sources []AddressSource) {
	for _, step := range steps {
		if source, ok := step.(AddressSource); ok {
			sources = append(sources, source)
		}
	}
	return sources
}

// addressStepError is the failure of an [AddressStep].
type addressStepError struct{ error }

func (e addressStepError) Unwrap() error { return e.error }

var errOtherDeviceFailed = problem.OtherDeviceFailed.Wrap(errors.New("another device of the pod has failed"))

// addressSteps returns the steps that apply to the row's device.
func (e *Executor) addressSteps(row *tables.DRAAllocation) []AddressStep {
	if row.Config.Joined == nil || row.PreparedDevice.Link().IsZero() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(e.deps.AddressSteps), func(s AddressStep) bool { return !s.Applies(row) })
}

// waitsForNetwork reports whether the attach of the row's device has to wait for an answer from the network.
func (e *Executor) waitsForNetwork(row *tables.DRAAllocation) bool {
	return len(e.addressSteps(row)) > 0 && !e.isConfirmed(row)
}

// configuresAfterMove reports whether the row's link enters a pod without its network's addresses and routes. A pod must
// not answer for an address that a step has yet to confirm, and a bond's addresses belong to none of its members. A
// confirmed lease has yet to be applied.
func (e *Executor) configuresAfterMove(row *tables.DRAAllocation) bool {
	return row.Config.Bond != nil || e.waitsForNetwork(row) || (row.Config.Lease() != nil && e.isConfirmed(row))
}

func withoutAddresses(config types.DeviceConfig) types.DeviceConfig {
	if config.Joined != nil {
		network := *config.Joined
		network.Addresses = nil
		network.Routes = nil
		network.Lease = nil
		config.Joined = &network
	}
	return config.WithSLAAC(func(s *types.SLAAC) { s.Advertised = nil })
}

// completeInterfaces configures the interfaces whose devices have moved into the sandbox without their addresses. A
// member that returns to a working bond needs nothing more. The first failure cancels the work on other interfaces.
func (e *Executor) completeInterfaces(ctx context.Context, moves []*move, s types.Sandbox) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	needsNothing := func(i podinterface.Interface) bool { return i.InPlace(s.ID) || i.Link() == nil }
	concurrently(slices.DeleteFunc(e.interfacesOf(moves), needsNothing), func(i podinterface.Interface) {
		if err := e.complete(ctx, i, moves); err != nil && !errors.Is(context.Cause(ctx), errOtherDeviceFailed) {
			for _, member := range i.Members {
				if m := moveOf(member, moves); m != nil {
					m.err = err
				}
			}
			cancel(errOtherDeviceFailed)
		}
	})
	for _, m := range moves {
		m.now.Progress.Incomplete = false
	}
	return firstError(moves)
}

// complete runs the address steps of one interface, and then applies the result.
func (e *Executor) complete(ctx context.Context, i podinterface.Interface, moves []*move) error {
	defer func() { e.keep(i, moves) }()
	bare := withoutAddresses(i.Config())
	if i.IsBond() && e.waitsForNetwork(i.Stored()) { // the steps need the bond to be up
		if _, err := e.apply(ctx, i.WithConfig(bare), bare); err != nil {
			return err
		}
	}
	var saveErr error
	save := func(network *types.Network) error {
		next := i.With(func(r *tables.DRAAllocation) { r.Config.Joined = network })
		if saveErr = e.removeFormerAddresses(i.Link(), i.Config(), next.Config()); saveErr == nil {
			saveErr = e.deps.Journal.Save(next.Stored(), true)
		}
		if saveErr == nil { // After a failure, the release of a lease is sent from its address.
			i, saveErr = e.applyRules(e.targetOf(next, podtraffic.Choosing))
		}
		return saveErr
	}
	var runs []func(context.Context, *tables.DRAAllocation, func(*types.Network) error) error
	if m := moveOf(i.Stored(), moves); m == nil || !m.confirmed {
		for _, step := range e.addressSteps(i.Stored()) {
			runs = append(runs, step.Run)
		}
	} else if i.Config().Lease() != nil {
		runs = append(runs, e.deps.Leases.Adopt)
	}
	for _, run := range runs {
		switch err := run(ctx, i.Row(), save); {
		case saveErr != nil:
			return fmt.Errorf("change the device's addresses: %w", saveErr)
		case err != nil:
			return addressStepError{err}
		}
	}
	applied, err := e.apply(ctx, i, i.Config().WithLease(nil))
	if err == nil {
		i = applied
	}
	return err
}
