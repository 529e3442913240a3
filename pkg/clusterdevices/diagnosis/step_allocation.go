// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

const ownClaim = "give each pod its own claim with a ResourceClaimTemplate, or use the strategy Recreate"

// schedulerNoise is the end of the scheduler's message, which only says that evicting pods would not help.
var schedulerNoise = regexp.MustCompile(`\.? (no new claims to deallocate|still not schedulable|preemption:).*|\.$`)

// aboutDevices matches the scheduler's messages that can have many causes.
var aboutDevices = regexp.MustCompile(`cannot allocate all claims|Insufficient \S+/`)

// checkAllocation checks that the pod has a node, and that its claims have devices which no other pod has.
func (t *diagnoser) checkAllocation() {
	for state, d := range t.devices {
		t.checkHolder(state, d)
	}
	switch {
	case len(t.Missing) > 0:
	case t.pod.Spec.NodeName == "":
		t.quoteScheduler()
	case len(t.unallocated()) > 0:
		kind, a := t.explainEvent(Fault, "FailedNetworkAllocation", "the operator has not allocated its devices")
		t.advise(kind, seeMultus, "the pod names its node", a)
	}
}

// checkHolder checks whether another pod or a PodGroup has an allocated device.
func (t *diagnoser) checkHolder(state *ClaimState, d *inventory.ListedDevice) {
	claim := t.claims[state.PodClaim]
	isGroup := func(r resourceapi.ResourceClaimConsumerReference) bool { return r.Resource != "pods" }
	if i := slices.IndexFunc(claim.Status.ReservedFor, isGroup); i >= 0 {
		group := claim.Status.ReservedFor[i]
		t.missing(Mistake, seeGroup, "remove the claim from the PodGroup's spec.resourceClaims, and reference a "+
			"ResourceClaimTemplate in each pod's spec.resourceClaims instead",
			"%s: it is reserved for %s %s, and a network device can only be given to one pod", t.subject(state),
			advice.Name(strings.TrimSuffix(group.Resource, "s")), advice.Name(group.Name))
		return
	}
	// Until the node has prepared the claim, any of the pods on that node may get it.
	isDecided := d.State != inventory.StateAllocated || t.pod.Spec.NodeName != d.Node
	if holder := d.Use.Pod; isDecided && advice.IsName(holder) && holder != t.pod.Name {
		t.missing(Mistake, seeShared,
			ownClaim+"; to pass the device on now, run: kubectl delete pod -n "+t.pod.Namespace+" "+holder,
			"%s: pod %s has its device on %s, and a claim serves one pod at a time", t.subject(state), holder, d.Node)
	}
}

// quoteScheduler reports an unscheduled pod for which no earlier step has found a cause.
func (t *diagnoser) quoteScheduler() {
	scheduled := t.podCondition(corev1.PodScheduled)
	message := schedulerNoise.ReplaceAllString(scheduled.Message, "")
	subject := "the pod is not scheduled"
	for node, fits := range t.fits {
		if fits {
			subject += ", although " + node + " has its devices free"
		}
	}
	a := explainRefusal(message, "change the requirement of the pod that this message names, or add a node that meets it")
	kind := Mistake
	switch {
	case len(t.pod.Spec.SchedulingGates) > 0:
		a.Cause = "it has the scheduling gate " + t.pod.Spec.SchedulingGates[0].Name
		a.Fix = "wait for the controller that owns the gate, or remove it from spec.schedulingGates"
	case message == "":
		a.Cause = "the scheduler " + advice.Name(t.pod.Spec.SchedulerName) + " has not tried it yet"
		a.Fix = "if this persists, check the pod's schedulerName, and that this scheduler runs"
		if t.pod.Spec.SchedulerName == corev1.DefaultSchedulerName {
			kind = Fault
		}
	case len(t.nodes) > 0 && t.nodesRead && !slices.ContainsFunc(t.nodes, t.selects):
		a.Cause = "no node matches its nodeSelector or affinity"
		a.Fix = "label a node, or recreate the pod without them"
	case len(t.Unread) > 0 && len(t.fits) == 0 && aboutDevices.MatchString(message):
		kind = Unknown
		a.Fix = askViewer
	case strings.Contains(message, "cannot allocate all claims"):
		a.Fix = "if the message names another requirement, change it; otherwise the scheduler retries within five minutes"
	}
	t.advise(kind, seePending, subject, a)
}

// podCondition returns the zero value if the pod lacks the condition.
func (t *diagnoser) podCondition(kind corev1.PodConditionType) corev1.PodCondition {
	for _, c := range t.pod.Status.Conditions {
		if c.Type == kind {
			return c
		}
	}
	return corev1.PodCondition{}
}
