// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import "github.com/cilium/networkdriver/pkg/problem"

// Kind says whom a finding concerns. The step that makes a finding chooses it from reasons and objects, and never from
// the words of a message. The values appear in JSON output.
type Kind string

const (
	// Fault is a problem of the cluster, its networks or their capacity.
	Fault Kind = "Fault"
	// Mistake is a problem of the pod or its claims, which their author can correct.
	Mistake Kind = "Mistake"
	// Outdated is a setting in which a working pod differs from its network.
	Outdated Kind = "Outdated"
	// Unknown is a problem whose cause may lie in what could not be read.
	Unknown Kind = "Unknown"
)

// kindOfRefusal classifies an event about a failed start, which has the problem p.
func kindOfRefusal(e Event, p problem.Problem) Kind {
	switch e.Reason {
	case "FailedMount", "FailedAttachVolume", "SandboxedRuntime", "ClaimInUse":
		return Mistake
	}
	return kindOfProblem(p)
}

// kindOfProblem classifies what an agent has refused.
func kindOfProblem(p problem.Problem) Kind {
	if p.Reason.IsRefusal() {
		return Mistake
	}
	return Fault
}
