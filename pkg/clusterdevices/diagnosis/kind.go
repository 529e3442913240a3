// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/clusterdevices/outdated"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Kind says whom a finding concerns.
type Kind int

const (
	// Fault is a problem of the cluster, its networks or their capacity.
	Fault Kind = iota + 1
	// Mistake is a problem of the pod or its claims, which their author can correct.
	Mistake
	// Outdated is a setting in which a working pod differs from its network.
	Outdated
)

// Kind classifies the finding. One that is not known to be harmless or the tenant's own is a fault.
func (f Finding) Kind() Kind {
	switch {
	case f.kind != 0:
		return f.kind
	case f.See == seeChanges && !strings.Contains(f.What, outdated.NoReboot):
		return Outdated
	case slices.Contains([]string{
		"", seePending, seeScheduler, seeAutoscaler, seeNoInterface, seeDrops, seeMultus, seeCapabilities, seePod,
		seeShared, seeGroup, seeNever,
	}, f.See):
		return Mistake
	}
	return Fault
}

// adviseAs is [diagnoser.advise] for a section of the documentation that has findings of several kinds.
func (t *diagnoser) adviseAs(kind Kind, see, subject string, a advice.Advice) {
	known := len(t.Missing)
	t.advise(see, subject, a)
	t.classifyFindings(known, kind)
}

// classifyFindings sets the kind of the findings from an index on.
func (t *diagnoser) classifyFindings(from int, kind Kind) {
	for i := from; i < len(t.Missing); i++ {
		t.Missing[i].kind = kind
	}
}

// kindOfRefusal classifies an event about a failed start, which has the problem p.
func kindOfRefusal(e Event, p problem.Problem) Kind {
	if slices.Contains([]string{"FailedMount", "FailedAttachVolume", "SandboxedRuntime", "ClaimInUse"}, e.Reason) {
		return Mistake
	}
	return kindOfProblem(p)
}

// kindOfProblem classifies what an agent has refused.
func kindOfProblem(p problem.Problem) Kind {
	switch p.Reason {
	case problem.InvalidClaim, problem.CapabilityRefused, problem.InvalidAnnotation, problem.NoNetwork,
		problem.NamespaceRefused, problem.PoolRefused, problem.InterfaceNameTaken, problem.RouteConflict:
		return Mistake
	}
	return Fault
}
