// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Policies enforces network policy. Except for Audit, the executor calls it only for interfaces that it covers.
type Policies interface {
	// Covers reports whether policies can apply to the device.
	Covers(row *tables.DRAAllocation) bool
	// AwaitTurn waits until an update in the background may begin. Call done after Enforce.
	AwaitTurn(ctx context.Context, i podinterface.Interface) (done func(), _ error)
	// Fetch gets from the API server what Enforce needs.
	Fetch(ctx context.Context, i podinterface.Interface) error
	// Enforce installs the rules for [podinterface.Interface.Name] in the namespace, without waiting for the API server.
	// It blocks an interface that has an address which Fetch has not checked.
	Enforce(netns string, i podinterface.Interface) (tables.PolicyState, error)
	// Outdated reports from memory whether an interface that has a link needs Fetch and Enforce.
	Outdated(i podinterface.Interface) bool
	// NeedsLink reports from memory whether the pod must not start before Enforce has seen the complete interface.
	NeedsLink(row *tables.DRAAllocation) bool
	// Audit returns from memory the state of policy of a device in a pod, also if the device cannot have rules.
	Audit(row *tables.DRAAllocation) tables.PolicyState
}

// fetchPolicy lets the attach of a device that has just been set up do without the API server.
func (e *Executor) fetchPolicy(ctx context.Context, row *tables.DRAAllocation) error {
	if !e.deps.Policies.Covers(row) {
		return nil
	}
	return problem.InStage("policy", e.deps.Policies.Fetch(ctx, podinterface.Interface{Members: []*tables.DRAAllocation{row}}))
}

// enforcePolicy installs the interface's rules, and returns the interface with their state.
func (e *Executor) enforcePolicy(netns string, i podinterface.Interface) (podinterface.Interface, error) {
	if !e.deps.Policies.Covers(i.Stored()) {
		return i, nil
	}
	state, err := e.deps.Policies.Enforce(netns, i)
	if err != nil {
		return i, problem.InStage("policy", fmt.Errorf("enforce the policies of network %s: %w", i.Config().Network, err))
	}
	if state == i.Stored().Policy {
		return i, nil
	}
	return i.With(func(r *tables.DRAAllocation) { r.Policy = state }), nil
}

// protect installs the rules of the moves' interfaces before any link enters the sandbox.
func (e *Executor) protect(moves []*move, s types.Sandbox) error {
	for _, i := range e.interfacesOf(filter(moves, func(m *move) bool { return e.deps.Policies.Covers(m.now) })) {
		// The link enters under its configured name, whatever a former sandbox has called it.
		entering := i.With(func(r *tables.DRAAllocation) { r.Attachment = nil })
		protected, err := e.enforcePolicy(s.NetNS, entering)
		if m := recordPolicy(moves, i, protected, err); m != nil && m.now.Policy.Reason != "" {
			m.filteredAs = entering.Name()
		}
	}
	return firstError(moves)
}

// recordPolicy gives the error to the moves of the interface's members, and the state to the move of the member that
// stores it. It returns that move, or nil.
func recordPolicy(moves []*move, i, protected podinterface.Interface, err error) *move {
	for _, member := range i.Members {
		if m := moveOf(member, moves); m != nil {
			m.err = err
		}
	}
	stored := moveOf(i.Stored(), moves)
	if stored != nil {
		stored.now.Policy = protected.Stored().Policy
	}
	return stored
}

// protectLinks extends the rules to a virtual machine's guest and to packet sockets, which needs the link in the pod.
func (e *Executor) protectLinks(moves []*move, s types.Sandbox) error {
	for _, i := range e.interfacesOf(filter(moves, func(m *move) bool {
		return e.deps.Policies.Covers(m.now) && e.deps.Policies.NeedsLink(m.now)
	})) {
		protected, err := e.enforcePolicy(s.NetNS, i)
		recordPolicy(moves, i, protected, err)
	}
	return firstError(moves)
}

// audit returns the state of policy that a device should report.
func (e *Executor) audit(row *tables.DRAAllocation) tables.PolicyState {
	if row.Attachment == nil {
		return row.Policy
	}
	return e.deps.Policies.Audit(row)
}

// AuditOutdated reports whether [Executor.AuditPolicy] has work to do.
func (e *Executor) AuditOutdated(rows []*tables.DRAAllocation) bool {
	return slices.ContainsFunc(rows, func(row *tables.DRAAllocation) bool { return e.audit(row) != row.Policy })
}

// AuditPolicy records which of a claim's devices are selected by a policy, but cannot have rules.
func (e *Executor) AuditPolicy(ctx context.Context, uid kubetypes.UID) error {
	claim, err := e.Lock(ctx, uid)
	if err != nil {
		return err
	}
	defer claim.Unlock()
	var changes []change
	for _, row := range claim.Rows() {
		changes = append(changes, put(row.With(func(r *tables.DRAAllocation) { r.Policy = e.audit(row) })))
	}
	return e.update(changes...)
}

// PolicyOutdated reports whether [Executor.UpdatePolicy] has work to do.
func (e *Executor) PolicyOutdated(i podinterface.Interface) bool {
	return i.Link() != nil && e.deps.Policies.Covers(i.Stored()) && e.deps.Policies.Outdated(i)
}

// UpdatePolicy brings the rules of an interface in a pod up to date. After a failure the former rules stay, which may
// be those of a previous run of the agent.
func (e *Executor) UpdatePolicy(ctx context.Context, seen podinterface.Interface) error {
	failure := e.deps.Policies.Fetch(ctx, seen)
	if failure == nil {
		var done func()
		if done, failure = e.deps.Policies.AwaitTurn(ctx, seen); failure == nil {
			defer done()
		}
	}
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
