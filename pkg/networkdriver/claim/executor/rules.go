// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

// This file applies the rules of package podtraffic during a Prepare, an attach, or a change of an address.
// ruleupdate.go applies them in the background.

import (
	"context"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ruleError is the failure of a rule.
type ruleError struct{ error }

func (e ruleError) Unwrap() error { return e.error }

// prepareRules lets the attach of a device that has just been set up do without the API server.
func (e *Executor) prepareRules(ctx context.Context, row *tables.DRAAllocation) error {
	i := podinterface.Interface{Members: []*tables.DRAAllocation{row}}
	t := podtraffic.Target{Interface: i, At: podtraffic.Preparing}
	for _, rule := range e.deps.Rules {
		if !rule.Applies(t) {
			continue
		}
		update, err := rule.Fetch(ctx, t)
		if err != nil {
			return problem.InStage("policy", err)
		}
		if update.Done != nil {
			update.Done()
		}
	}
	return nil
}

// targetOf describes an interface that has a device in its pod.
func (e *Executor) targetOf(i podinterface.Interface, at podtraffic.Moment) podtraffic.Target {
	return podtraffic.Target{Interface: i, At: at, NetNS: i.NetNS(), Pod: e.RowsOfPod(i.Stored().PodUID)}
}

// applyRules applies the rules in their order, and stops at the first failure. It returns the interface with the state
// of the rules that have succeeded.
func (e *Executor) applyRules(t podtraffic.Target) (podinterface.Interface, error) {
	return applyEach(e.deps.Rules, t)
}

func applyEach(rules []podtraffic.Rule, t podtraffic.Target) (podinterface.Interface, error) {
	for _, rule := range rules {
		if !rule.Applies(t) {
			continue
		}
		applied, err := rule.Apply(t)
		if err != nil {
			return t.Interface, problem.InStage("policy", ruleError{err})
		}
		t.Interface = applied
	}
	return t.Interface, nil
}

// applyRulesAhead applies the rules of the moves' interfaces before any link enters the sandbox.
func (e *Executor) applyRulesAhead(moves []*move, s types.Sandbox) error {
	pod := e.podAfter(moves)
	for _, i := range e.interfacesOf(moves) {
		// The link enters under its configured name, whatever a former sandbox has called it.
		entering := i.With(func(r *tables.DRAAllocation) { r.Attachment = nil })
		applied, err := e.applyRules(
			podtraffic.Target{Interface: entering, At: podtraffic.Entering, NetNS: s.NetNS, Pod: pod})
		recordRules(moves, applied.With(func(r *tables.DRAAllocation) { r.Attachment = i.Stored().Attachment }), err)
		if m := moveOf(i.Stored(), moves); m != nil && m.now.Config.Joined != nil && m.now.Policy.Reason != "" {
			m.filteredAs = entering.Name()
		}
	}
	return firstError(moves)
}

// applyRulesTo applies the rules of the moves' interfaces, which are in one pod.
func (e *Executor) applyRulesTo(moves []*move, at podtraffic.Moment) error {
	pod := e.podAfter(moves)
	for _, i := range e.interfacesOf(moves) {
		applied, err := e.applyRules(podtraffic.Target{Interface: i, At: at, NetNS: i.NetNS(), Pod: pod})
		recordRules(moves, applied, err)
	}
	return firstError(moves)
}

// markRulesPending makes every rule due in the background. The agent's previous run may have exited during an update.
func (e *Executor) markRulesPending(moves []*move) {
	for _, m := range moves {
		for _, name := range e.RuleNames() {
			m.now.PendingRules = m.now.PendingRules.With(name, "")
		}
	}
}

// podAfter returns the devices of the moves' pod as the moves leave them.
func (e *Executor) podAfter(moves []*move) []*tables.DRAAllocation {
	if len(moves) == 0 {
		return nil
	}
	pod := e.RowsOfPod(moves[0].row.PodUID)
	for n, row := range pod {
		if m := moveOf(row, moves); m != nil {
			pod[n] = m.now
		}
	}
	return pod
}

// recordRules gives the interface's rows and the error to the moves of its members.
func recordRules(moves []*move, i podinterface.Interface, err error) {
	for _, member := range i.Members {
		m := moveOf(member, moves)
		if m == nil {
			continue
		}
		*m.now = *member
		if err != nil {
			m.err = err
		}
	}
}

// addsAddress reports whether applying the interface can add an address that its rules do not know yet.
func addsAddress(i podinterface.Interface, former *types.Lease) bool {
	lease := i.Config().Lease()
	switch {
	case !slices.ContainsFunc(i.Present(), isComplete):
		return true
	case lease == nil:
		return false
	case former != nil:
		return former.Address != lease.Address
	}
	// An agent that has lost its lease files gets a lease for the address that the pod is using.
	return !slices.Contains(i.Link().IPs, lease.Address.String())
}
