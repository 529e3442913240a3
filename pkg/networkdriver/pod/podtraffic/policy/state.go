// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policy

import (
	"fmt"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// findings are the facts behind the condition PolicyEnforced of an interface that has rules.
type findings struct {
	input
	// table is nil for a device without a kernel interface.
	table   *firewall.Table
	bridge  bridgeState
	raw     rawState
	refusal error
	// policies names those that select the pod. They are all in its own namespace.
	policies []string
}

// state names all problems in the message, and gives the most urgent one as the reason.
func (f findings) state() tables.PolicyState {
	reason := netpolicy.ReasonEnforced
	facts := []string{}
	add := func(next, fact string) {
		facts = append(facts, fact)
		if reason == netpolicy.ReasonEnforced {
			reason = next
		}
	}
	isolation := func(d netpolicy.Direction) string {
		if f.table.Rules[d].Isolated {
			return "isolated"
		}
		return "open"
	}
	switch {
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
			isolation(netpolicy.Ingress), isolation(netpolicy.Egress)))
	}
	if len(f.policies) > 0 {
		add(netpolicy.ReasonEnforced, netpolicy.IsolatedBy+advice.Some(f.policies))
	}
	if f.gap != "" {
		add(netpolicy.ReasonNotEnforced, f.gap)
	}
	if cause := f.bridge.cause; cause != nil {
		next := netpolicy.ReasonBridgeNotFiltered
		effect := "not filtered"
		if f.bridge.isClosed() {
			next = netpolicy.ReasonBridgeBlocked
			effect = "dropped"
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
	switch {
	case f.bypass.Cause != "" && (f.mode != "" || !f.bypass.OnlyNetRaw):
		add(netpolicy.ReasonBypassable, "the pod can bypass policies because "+f.bypass.Cause)
	case f.bypass.OnlyNetRaw && f.raw.cause != nil:
		add(netpolicy.ReasonBypassable, fmt.Sprintf("packet sockets can send and read past the policies, because %v, and %s",
			f.raw.cause, f.bypass.Cause))
	default:
		if f.spoofing != "" {
			add(netpolicy.ReasonBypassable, "the pod can pose as a peer, because "+f.spoofing)
		}
		if f.bypass.OnlyNetRaw {
			add(netpolicy.ReasonEnforced, "packet sockets can still read what the policies drop, because "+f.bypass.Cause)
		}
	}
	return tables.PolicyState{Reason: reason, Message: problem.Join(facts)}
}

func stateOfGap(gap string) tables.PolicyState {
	if gap == "" {
		return tables.PolicyState{}
	}
	return tables.PolicyState{Reason: netpolicy.ReasonNotEnforced, Message: gap}
}

// audit returns the state of a device that cannot have rules, because it lacks a network or a kernel interface. It
// reads only memory, and keeps the state until it knows the pod and its namespace's policies.
func (e *Enforcer) audit(row *tables.DRAAllocation) tables.PolicyState {
	if !isCovered(row) && !e.Audits || row.Config.BondMember != 0 {
		return tables.PolicyState{}
	}
	w, listed := e.watch(row.ClaimNamespace)
	pod, _, known := e.Pod(row.PodUID)
	switch {
	case asksForRules(row, w != nil):
	case !known || !listed:
		return row.Policy
	case w.selectFor(row, pod).key == "":
		return stateOfGap(w.gap(row, pod))
	}
	return findings{input: input{bypass: netpolicy.Bypass{Cause: deviceBypass(row)}}}.state()
}
