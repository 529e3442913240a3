// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Kubelet's events about the start of a pod.
const (
	failedPrepare = "FailedPrepareDynamicResources"
	failedSandbox = "FailedCreatePodSandBox"
	// failedContainer is about the creation or the start of a container, or about its image.
	failedContainer = "Failed"
)

// devices yields the pod's allocated devices of this driver.
func (t *diagnoser) devices(yield func(*ClaimState, *inventory.ListedDevice) bool) {
	for i := range t.Claims {
		for j := range t.Claims[i].Devices {
			if d := &t.Claims[i].Devices[j]; t.isOurs(d.Driver) && !yield(&t.Claims[i], d) {
				return
			}
		}
	}
}

func isReady(d *inventory.ListedDevice) bool {
	ready, _ := inventory.Readiness(d.Use)
	return ready
}

// readySince returns when the device's condition Ready has last changed.
func readySince(d *inventory.ListedDevice) *metav1.Time {
	_, since := inventory.Readiness(d.Use)
	return since
}

// latest returns the newest event with one of the reasons, or the zero value.
func (t *diagnoser) latest(reasons ...string) Event {
	for _, e := range slices.Backward(t.events) {
		if slices.Contains(reasons, e.Reason) {
			return e
		}
	}
	return Event{}
}

// explainEvent explains the newest event of the operator with the reason, which is of that kind. silence is the cause
// if there is none.
func (t *diagnoser) explainEvent(kind Kind, reason, silence string) (Kind, advice.Advice) {
	if e := t.latest(reason); e.Message != "" {
		return kind, explainRefusal(e.Message, removeCause)
	}
	return t.withoutEvent(silence, t.asAdministrator(CheckOperator))
}

// checkAgent adds a finding if the agent of the pod's node cannot handle claims, and reports whether it has.
func (t *diagnoser) checkAgent() bool {
	a, found := supply.AgentOutage(t.configs[t.pod.Spec.NodeName])
	if found && t.configsRead {
		t.advise(Fault, seeAgent, "node "+t.pod.Spec.NodeName, a)
	}
	return found && t.configsRead
}

// checkPrepare checks that the node has prepared each device for this pod.
func (t *diagnoser) checkPrepare() {
	for state, d := range t.devices {
		if d.State != inventory.StateAllocated && d.Use.Pod == t.pod.Name {
			continue
		}
		// Kubelet waits for the primary network and for the volumes before it prepares claims.
		e := t.latest(failedPrepare, "WaitsForAddress", "FailedPrepare", "ClaimInUse", "FailedMount", "FailedAttachVolume",
			"NetworkNotReady")
		switch {
		case t.checkAgent():
		case e.Message != "":
			t.quoteEvent(state, e)
		default:
			t.checkUnprepared()
		}
		return
	}
}

// checkUnprepared explains a device for which kubelet has reported nothing, or not since its last event expired.
func (t *diagnoser) checkUnprepared() {
	t.checkAdminAccess()
	t.checkNetworks()
	if len(t.Missing) > 0 {
		return
	}
	kind, a := t.withoutEvent(t.pod.Spec.NodeName+" has not prepared the pod's devices yet",
		"wait two minutes; if no event appears, "+t.asAdministrator("check that kubelet runs on the node"))
	t.missing(kind, seeCreating, a.Fix, "%s", a.Cause)
}

// checkAdminAccess finds a request that the agent refuses for its admin access. Such a request holds no device, so the
// other steps would see only kubelet's event, which expires.
func (t *diagnoser) checkAdminAccess() {
	for i := range t.Claims {
		state := &t.Claims[i]
		claim := t.claims[state.PodClaim]
		if claim == nil || claim.Status.Allocation == nil {
			continue
		}
		results := claim.Status.Allocation.Devices.Results
		if j := slices.IndexFunc(results, t.onlyMonitors); j >= 0 {
			t.missing(Mistake, seeCreating, "remove adminAccess from "+t.source(state)+", and recreate the pod",
				"%s: adminAccess to device %s is not supported, because a network device is given to one pod or not at all",
				t.subject(state), advice.Name(results[j].Device))
		}
	}
}

// checkAttach checks that each prepared device is in the pod.
func (t *diagnoser) checkAttach() {
	for _, check := range []func(*ClaimState, *inventory.ListedDevice){t.checkFailed, t.checkWaiting} {
		for state, d := range t.devices {
			if len(t.Missing) == 0 && !isReady(d) && !t.checkAgent() {
				check(state, d)
			}
		}
	}
}

func (t *diagnoser) checkFailed(state *ClaimState, d *inventory.ListedDevice) {
	// The agent gives up all devices of a pod if one fails.
	if p := problem.Parse(d.Use.Message); d.State == "Failed" && p.Reason != problem.OtherDeviceFailed {
		t.checkLink(d)
		if len(t.Missing) == 0 {
			t.noteAwaited(p.Reason)
			t.advise(kindOfProblem(p), seeNotUp, "the agent on "+d.Node+" cannot attach the device", t.explain(state, p))
		}
	}
}

// checkLink reports a NIC that passes no frames, which is the cause of whatever else fails on it.
func (t *diagnoser) checkLink(d *inventory.ListedDevice) {
	for _, p := range d.Problems {
		if p.Name == claimdevices.ConditionHealthy && slices.Contains([]string{"LinkMissing", "DriverGone", "PFDown",
			"NoCarrier", "VLANFiltered", "VLANMaybeFiltered", "MTUTooSmall"}, p.Value) {
			t.reportCondition(d, p)
		}
	}
}

func (t *diagnoser) checkWaiting(state *ClaimState, d *inventory.ListedDevice) {
	t.checkLink(d)
	if len(t.Missing) > 0 {
		return
	}
	// During an attach, earlier failures are over, and the closed gate is a mere consequence.
	p := problem.Parse(d.Use.Message)
	if p.Reason != problem.Attaching {
		t.checkFailedStart(state, d)
		if len(t.Missing) > 0 {
			return
		}
	}
	kind, a := t.withoutEvent("its status is "+strconv.Quote(p.Cause), "wait a minute, and run this command again")
	if n := t.networks[d.Use.Network]; n != nil && n.Spec.DHCP != nil {
		a.Cause += "; the pod starts only after a DHCP server has answered"
		a.Fix = "if this persists, check that a DHCP server serves the network " + n.Name
		t.noteAwaited(problem.NoDHCPServer)
	} else if n != nil && n.Spec.SLAAC != nil {
		a.Cause += "; the pod starts only after an IPv6 router has answered"
		a.Fix = "if this persists, check that a router sends advertisements in the network " + n.Name
		t.noteAwaited(problem.NoRouter)
	}
	t.advise(kind, seeCreating, deviceSubject(d), a)
}

// checkFailedStart reports why the sandbox or a container of a prepared device has not started.
func (t *diagnoser) checkFailedStart(state *ClaimState, d *inventory.ListedDevice) {
	e := t.latest(failedPrepare, failedSandbox, "FailedAttach", "FailedPrepare", "SandboxedRuntime", "RunsWithoutDevice")
	if e.Message != "" && !e.Last.Before(readySince(d)) { // An older event is about an attempt before the Prepare.
		t.quoteEvent(state, e)
		return
	}
	t.checkContainers()
}

// checkSandbox finds the failed starts that no claim shows. For example, a claim has its old status from a reboot until
// the agent runs, and a device for a userspace driver is ready before the pod has a sandbox.
func (t *diagnoser) checkSandbox() {
	if len(t.Claims) == 0 || t.podCondition(corev1.PodReadyToStartContainers).Status == corev1.ConditionTrue {
		return
	}
	e := t.latest(failedPrepare, failedSandbox, "Pulling", "Pulled") // Kubelet may set the condition only after a pull.
	for _, d := range t.devices {
		if e.Last.Before(readySince(d)) || t.checkAgent() {
			return
		}
	}
	if e.Reason == failedPrepare || e.Reason == failedSandbox {
		t.quoteEvent(&t.Claims[0], e)
	}
}

// otherDriver returns the pod's other driver that kubelet's message about a Prepare concerns, or "".
func (t *diagnoser) otherDriver(message string) string {
	for _, state := range t.Claims {
		refused := strings.Contains(message, "failed for ResourceClaim "+state.Name+": ") &&
			!problem.IsAboutClaim(message, t.pod.Namespace, state.Name)
		for _, d := range state.Devices {
			if !t.isOurs(d.Driver) && (refused || strings.Contains(message, "driver "+d.Driver+" ")) {
				return d.Driver
			}
		}
	}
	return ""
}

// quoteEvent reports the last failed attempt to start the pod. state is its claim, unless the event names another.
func (t *diagnoser) quoteEvent(state *ClaimState, e Event) {
	for i, other := range t.Claims {
		if strings.Contains(e.Message, "ResourceClaim "+other.Name+":") {
			state = &t.Claims[i]
		}
	}
	p := problem.Parse(e.Message)
	a := t.explain(state, p)
	f := Finding{Kind: kindOfRefusal(e, p), See: seeCreating, Seen: e.Last}
	switch other := t.otherDriver(e.Message); {
	case other != "":
		a.Cause = strconv.Quote(p.Cause)
		a.Fix = t.asAdministrator("check the driver " + other + " on the node")
	case t.isResolved(p):
		f.What = "the cause of the last failure is gone, and kubelet has not tried again yet"
		f.Do = "wait up to 90 seconds, or run: kubectl annotate --overwrite pod -n " + t.pod.Namespace + " " +
			t.pod.Name + " retry=$RANDOM"
		t.add(f)
		return
	case e.Reason == "FailedMount" || e.Reason == "FailedAttachVolume":
		a = advice.Advice{Cause: strconv.Quote(e.Message), Fix: "provide the volume; kubelet prepares the devices after it"}
	case e.Reason == "NetworkNotReady" || (e.Reason == failedSandbox && !p.FromAgent):
		a.Cause = strconv.Quote(e.Message)
		a.Fix = t.asAdministrator("check the node's container runtime and its primary CNI plugin")
	case isUnauthorized(p):
		a.Cause += "; the API server rejects the agent's token"
		a.Fix = t.asAdministrator("delete the agent's pod on that node, so that the next one gets a new token; " +
			supply.FindAgent)
		f.IsAgentLockedOut = true
	}
	f.What = "the pod could not start on " + t.pod.Spec.NodeName + ": " + a.Cause
	f.Do = a.Fix
	t.noteAwaited(p.Reason)
	t.add(f)
}

// isUnauthorized reports whether kubelet's message ends with the API server's answer to an invalid token.
func isUnauthorized(p problem.Problem) bool {
	return p.Reason == problem.Failed && strings.HasSuffix(p.Cause, ": "+string(metav1.StatusReasonUnauthorized))
}

// checkTermination handles a pod that will not start any more. Its claims may be gone for that reason alone.
func (t *diagnoser) checkTermination() {
	switch status := t.pod.Status; {
	case t.pod.DeletionTimestamp != nil:
		t.checkDeletion()
	case status.Phase == corev1.PodSucceeded || status.Phase == corev1.PodFailed:
		if strings.HasPrefix(status.Reason, "OutOf") && len(t.limits) > 0 { // Kubelet has refused a limit.
			t.checkNodeName()
		}
		t.checkContainers()
		t.missing(Mistake, "", "recreate the pod to run it again", "the pod has terminated, so it has no devices: %s",
			advice.Name(cmp.Or(status.Message, string(status.Phase))))
	}
}

// checkDeletion says what a deleted pod still waits for.
func (t *diagnoser) checkDeletion() {
	// Kubelet sets the grace period to zero once it has stopped the pod and unprepared its claims.
	if grace := t.pod.DeletionGracePeriodSeconds; len(t.pod.Finalizers) > 0 && grace != nil && *grace == 0 {
		t.missing(Mistake, seeTerminating, "check the program that owns the finalizer, which has to remove it",
			"the pod is deleted, and only its finalizer %s keeps it", advice.Name(t.pod.Finalizers[0]))
		return
	}
	for state, d := range t.devices {
		t.checkLink(d) // It may have evicted the pod.
		if d.Use.Pod == t.pod.Name && !t.checkAgent() && d.State == "Failed" {
			t.advise(Fault, seeTerminating, deviceSubject(d), t.explain(state, problem.Parse(d.Use.Message)))
		}
	}
	t.missing(Fault, seeTerminating, "wait until its containers have stopped and the agent has released its devices",
		"the pod is being deleted")
}
