// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package policy

import (
	"fmt"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// findings are the facts behind the condition PolicyEnforced of an interface on an enforcing network.
type findings struct {
	// table is nil for a device without a kernel interface.
	table          *firewall.Table
	bridge         bridgeState
	held, hasGuest bool
	refusal, gap   error
	bypass         string
}

// state names all problems in the message, and gives the most urgent one as the reason.
func (f findings) state() tables.PolicyState {
	reason, facts := netpolicy.ReasonEnforced, []string{}
	add := func(next, fact string) {
		if facts = append(facts, fact); reason == netpolicy.ReasonEnforced {
			reason = next
		}
	}
	switch word := map[bool]string{false: "open", true: "isolated"}; {
	case f.table == nil:
		add(netpolicy.ReasonBypassable, "nothing is filtered")
	case f.held:
		add(netpolicy.ReasonAddressHeld, problem.Sprintf(
			"all traffic is blocked until no policy lists the interface's addresses for a former pod").
			Fix("if this lasts, check that the operator is running"))
	case f.refusal != nil:
		add(netpolicy.ReasonPolicyRefused, f.refusal.Error())
	default:
		add(netpolicy.ReasonEnforced, fmt.Sprintf("ingress is %s, egress is %s",
			word[f.table.Rules[netpolicy.Ingress].Isolated], word[f.table.Rules[netpolicy.Egress].Isolated]))
	}
	if f.gap != nil {
		add(netpolicy.ReasonNotEnforced, f.gap.Error())
	}
	if cause := f.bridge.cause; cause != nil {
		next, effect := netpolicy.ReasonBridgeNotFiltered, "not filtered"
		if f.bridge.isClosed() {
			next, effect = netpolicy.ReasonBridgeBlocked, "dropped"
		}
		fact := fmt.Sprintf("frames that are bridged in the pod are %s: %v", effect, cause)
		if !f.hasGuest {
			next = netpolicy.ReasonEnforced
		} else if f.bridge.kernelLacksFeature() {
			fact = problem.Sprintf("%s", fact).Fix("install the module, or use another node")
		}
		add(next, fact)
	} else if f.hasGuest && f.table.CheckSource && len(f.table.Addresses) == 0 {
		add(netpolicy.ReasonEnforced, "the guest's source addresses are not checked, because the interface has no address")
	}
	if f.bypass != "" {
		add(netpolicy.ReasonBypassable, "the pod can bypass policies because "+f.bypass)
	}
	return tables.PolicyState{Reason: reason, Message: problem.Join(facts)}
}

// Audit returns the state of a device whose network enforces no policy. It is zero unless a policy is meant for the
// device. Audit reads only memory, and keeps the present state until it knows the pod and its namespace's policies.
func (e *Enforcer) Audit(row *tables.DRAAllocation) tables.PolicyState {
	w := e.watch(row.ClaimNamespace)
	pod, _, known := e.Pod(row.PodUID)
	if !known || !w.listed() {
		return row.Policy
	}
	if gap := w.gap(row, pod); gap != nil && row.Config.BondMember == 0 {
		return tables.PolicyState{Reason: netpolicy.ReasonNotEnforced, Message: gap.Error()}
	}
	return tables.PolicyState{}
}
