// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package diagnosis

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/ndev/advice"
	"github.com/cilium/networkdriver/internal/ndev/supply"
	"github.com/cilium/networkdriver/internal/netpolicy"
	"github.com/cilium/networkdriver/internal/objects/ownership"
	"github.com/cilium/networkdriver/internal/objects/problem"
)

const readAgentLog = "read the agent's log and dmesg on the node; the pod starts once the cause is gone"

// noAnswer matches kubelet's messages about a driver that it cannot reach.
var noAnswer = regexp.MustCompile(`is not registered|NodePrepareResources: rpc error`)

// explain returns the cause and the fix of a problem with a claim. It supplies the fix where the agent has none, which
// is mostly because the agent does not know where the user has written the claim.
func (t *diagnoser) explain(state *ClaimState, p problem.Problem) advice.Advice {
	a := advice.Advice{Cause: p.Cause, Fix: p.Fix}
	switch config := t.configs[t.pod.Spec.NodeName]; {
	case !p.FromAgent && noAnswer.MatchString(p.Cause):
		a.Fix = "kubelet retries within 90 seconds; if it fails again, " + supply.CheckAgent
	case p.Fix == "":
		a = t.withFix(state, p)
	case p.Reason == problem.CapabilityRefused && config != nil:
		a.Fix += ` (with "` + supply.EditConfig(config) + `")`
	case p.Reason == problem.RouteConflict: // A prepared device keeps its routes.
		a.Fix += "; then recreate the pod"
	case p.Permanent:
		a.Fix += "; after a change of the pod or its claim, recreate the pod"
	}
	return a
}

// withFix returns the advice for a problem's reason.
func (t *diagnoser) withFix(state *ClaimState, p problem.Problem) advice.Advice {
	a := advice.Advice{Cause: p.Cause, Fix: readAgentLog}
	edit, sources := ": kubectl edit ndnet "+p.Network, t.parameterSources(state)
	switch p.Reason {
	case problem.InvalidClaim:
		a.Fix = "correct " + sources + ", and recreate the pod"
	case problem.InvalidAnnotation:
		a.Fix = "correct or remove that annotation of the pod"
	case problem.NoNetwork:
		a.Fix = "create the network, or correct its name in " + sources + ` and recreate the pod; ` +
			`"kubectl ndev list" shows the networks`
	case problem.InvalidNetwork:
		a.Fix = "correct the network" + edit
	case problem.NetworkConflict:
		a.Cause, a.Fix = a.Cause+t.conflictOf(p.Network), "correct the network"+edit
	case problem.NamespaceRefused:
		a.Cause, a.Fix = a.Cause+t.selectorOf(p.Network), t.admitNamespace(p.Network)
	case problem.PoolRefused:
		a.Fix = "use a class of those pools, or add the device's pool to the network" + edit
	case problem.NoAddress:
		a.Fix = `delete a pod that has an address ("kubectl ndev describe ` + p.Network + `"), or add a range or subnet` + edit
	case problem.NoParent:
		a.Fix = "give the node that NIC again, or recreate the pod so that it runs on another node"
	case problem.DeviceGone:
		a.Fix = "recreate the pod, so that the scheduler allocates another device"
	case problem.DeviceHeld:
		a.Fix = `wait until that pod has stopped; if it was deleted by force, find it with "crictl pods" on the node`
	case problem.NotMovedByCNI:
		a.Fix = "check those two annotations and that Multus runs, and recreate the pod"
	case problem.InterfaceNameTaken:
		a.Fix = "set another podIfName in " + sources + ", and recreate the pod"
	}
	return a
}

// admitNamespace returns the fix for a network that the pod's namespace may not join.
func (t *diagnoser) admitNamespace(network string) string {
	fix := "make the network's namespaceSelector select the namespace " + t.pod.Namespace
	if n := t.networks[network]; n != nil {
		owner, names := ownership.Of(n), supply.NamedNamespaces(n.Spec.NamespaceSelector)
		// No label helps where the selector is missing or lists names.
		if n.Spec.NamespaceSelector != nil && names == nil {
			fix = "label the namespace, or " + fix
		}
		switch {
		case owner == ownership.NAD:
			return "use a NetworkAttachmentDefinition in the namespace " + t.pod.Namespace + ", because NADs manage this network"
		case owner != "":
			return fix + ", in the source from which " + owner + " manages it"
		case names != nil:
			return "to let it join, run: kubectl ndev set " + network + " --namespaces " +
				strings.Join(append(names, t.pod.Namespace), ",")
		}
	}
	return fix + ": kubectl edit ndnet " + network
}

// parameterSources names the objects from which a claim has its parameters.
func (t *diagnoser) parameterSources(state *ClaimState) string {
	var sources []string
	for _, p := range state.Parameters {
		if p.Source == sourceClaim {
			sources = append(sources, t.source(state))
			continue
		}
		for _, r := range state.Requests {
			sources = append(sources, "DeviceClass "+r.Class)
		}
	}
	slices.Sort(sources)
	return cmp.Or(strings.Join(slices.Compact(sources), " or "), t.source(state))
}

// isResolved reports whether the present objects contradict a problem. Kubelet retries only after a minute, and a user
// who has applied a fix asks again sooner.
func (t *diagnoser) isResolved(p problem.Problem) bool {
	switch n := t.networks[p.Network]; p.Reason {
	case problem.NoRuntime:
		return t.Node != nil && meta.IsStatusConditionTrue(t.Node.Conditions, v2alpha1.ConditionReady)
	case problem.NoNetwork:
		return n != nil
	case problem.NamespaceRefused:
		return n != nil && t.namespace != nil && netpolicy.Selects(n, t.namespace.Labels)
	}
	return false
}
