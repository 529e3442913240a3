// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/internal/agent/podinterface"
	"github.com/cilium/networkdriver/internal/netpolicy"
	"github.com/cilium/networkdriver/internal/util/stage"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Policies enforces network policy. The executor calls it only for interfaces whose network has opted in.
type Policies interface {
	// Fetch gets from the API server what Enforce needs.
	Fetch(ctx context.Context, i podinterface.Interface) error
	// Enforce installs the rules for [podinterface.Interface.Name] in the namespace, without waiting for the API server.
	// It blocks an interface that has an address which Fetch has not checked.
	Enforce(netns string, i podinterface.Interface) (tables.PolicyState, error)
	// Outdated reports from memory whether an interface that has a link needs Fetch and Enforce.
	Outdated(i podinterface.Interface) bool
}

// fetchPolicy lets the attach of a device that has just been set up do without the API server.
func (e *Executor) fetchPolicy(ctx context.Context, row *tables.DRAAllocation) error {
	if row.Enforcement() == nil {
		return nil
	}
	return stage.In("policy", e.deps.Policies.Fetch(ctx, podinterface.Interface{Members: []*tables.DRAAllocation{row}}))
}

// enforcePolicy installs the interface's rules, and returns the interface with their state.
func (e *Executor) enforcePolicy(netns string, i podinterface.Interface) (podinterface.Interface, error) {
	if i.Stored().Enforcement() == nil {
		return i, nil
	}
	state, err := e.deps.Policies.Enforce(netns, i)
	if err != nil {
		return i, stage.In("policy", fmt.Errorf("enforce the policies of network %s: %w", i.Config().Network, err))
	}
	return i.With(func(r *tables.DRAAllocation) { r.Policy = state }), nil
}

// protect installs the rules of the moves' interfaces before any link enters the sandbox.
func (e *Executor) protect(moves []*move, s Sandbox) error {
	for _, i := range e.interfacesOf(filter(moves, func(m *move) bool { return m.now.Enforcement() != nil })) {
		// The link enters under its configured name, whatever a former sandbox has called it.
		entering := i.With(func(r *tables.DRAAllocation) { r.Attachment = nil })
		protected, err := e.enforcePolicy(s.NetNS, entering)
		for _, member := range i.Members {
			if m := moveOf(member, moves); m != nil {
				if m.err = err; member == i.Stored() {
					m.now.Policy, m.filteredAs = protected.Stored().Policy, entering.Name()
				}
			}
		}
	}
	return firstError(moves)
}

// PolicyOutdated reports whether [Executor.UpdatePolicy] has work to do.
func (e *Executor) PolicyOutdated(i podinterface.Interface) bool {
	return i.Link() != nil && i.Stored().Enforcement() != nil && e.deps.Policies.Outdated(i)
}

// UpdatePolicy brings the rules of an interface in a pod up to date. After a failure the former rules stay, which may
// be those of a previous run of the agent.
func (e *Executor) UpdatePolicy(ctx context.Context, seen podinterface.Interface) error {
	failure := e.deps.Policies.Fetch(ctx, seen)
	err := e.changeInterface(ctx, seen, func(i podinterface.Interface) podinterface.Interface {
		if failure == nil {
			i, failure = e.enforcePolicy(i.Link().NetNS, i)
		}
		if failure == nil {
			return i
		}
		outdated := tables.PolicyState{Reason: netpolicy.ReasonRulesOutdated, Message: failure.Error()}
		return i.With(func(r *tables.DRAAllocation) { r.Policy = outdated })
	})
	return errors.Join(failure, err)
}

// addsAddress reports whether applying the interface can add an address that its rules do not know yet.
func addsAddress(i podinterface.Interface, former *types.Lease) bool {
	lease := i.Config().Lease()
	return !slices.ContainsFunc(i.Present(), isComplete) || lease != nil && (former == nil || former.Address != lease.Address)
}
