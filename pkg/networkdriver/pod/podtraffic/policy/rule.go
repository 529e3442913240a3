// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policy

import (
	"context"
	"fmt"
	"time"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
)

// maxRetryDelay is short, because an interface whose address is held passes no traffic until its next update.
const maxRetryDelay = 2 * time.Second

// Traits implements [podtraffic.Rule].
func (*Enforcer) Traits() podtraffic.Traits {
	noteFailure := func(row *tables.DRAAllocation, message string) {
		row.Policy = tables.PolicyState{Reason: netpolicy.ReasonRulesOutdated, Message: message}
	}
	return podtraffic.Traits{Name: "network policy", MaxRetryDelay: maxRetryDelay, NoteFailure: noteFailure}
}

// Applies implements [podtraffic.Rule]. The rules precede the link, and each address that it gets later.
func (e *Enforcer) Applies(t podtraffic.Target) bool {
	row := t.Stored()
	switch t.At {
	case podtraffic.Preparing, podtraffic.Entering, podtraffic.Addressing:
		return isCovered(row)
	case podtraffic.Configured:
		return isCovered(row) && e.needsLink(row)
	case podtraffic.Changed:
		if canHaveRules(row) {
			return t.Revision() != podinterface.Revision{}
		}
		return row.Attachment != nil
	}
	return false
}

// Outdated implements [podtraffic.Rule].
func (e *Enforcer) Outdated(t podtraffic.Target) bool {
	if row := t.Stored(); !canHaveRules(row) {
		return e.audit(row) != row.Policy
	}
	return e.areRulesOutdated(t.Interface)
}

// Fetch implements [podtraffic.Rule].
func (e *Enforcer) Fetch(ctx context.Context, t podtraffic.Target) (podtraffic.Update, error) {
	if !canHaveRules(t.Stored()) {
		if t.At == podtraffic.Preparing {
			return podtraffic.Update{}, e.awaitClearance(ctx, t.Interface)
		}
		return podtraffic.Update{}, nil
	}
	if err := e.fetch(ctx, t.Interface); err != nil || t.At == podtraffic.Preparing {
		return podtraffic.Update{}, err
	}
	done, err := e.awaitTurn(ctx, t.Interface)
	return podtraffic.Update{Done: done}, err
}

// Apply implements [podtraffic.Rule]. A device that cannot have rules only reports the policies that select its pod.
func (e *Enforcer) Apply(t podtraffic.Target) (podinterface.Interface, error) {
	if row := t.Stored(); !canHaveRules(row) {
		return withState(t.Interface, e.audit(row)), nil
	}
	state, err := e.enforce(t.NetNS, t.Interface)
	if err != nil {
		return t.Interface, fmt.Errorf("enforce the policies of network %s: %w", t.Config().Network, err)
	}
	return withState(t.Interface, state), nil
}

func withState(i podinterface.Interface, state tables.PolicyState) podinterface.Interface {
	if state == i.Stored().Policy {
		return i
	}
	return i.With(func(r *tables.DRAAllocation) { r.Policy = state })
}
