// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

var (
	// crunRefusal has the hook's exit code. runcRefusal has the hook's message too, which starts with its name.
	// That of a hook of 0.13 or earlier does not.
	crunRefusal = regexp.MustCompile(`networkdriver-hook\S* \(exit code: (\d+)\)`)
	runcRefusal = regexp.MustCompile(`hook.*exit status (\d+).*stderr: (.*(?:networkdriver-hook|claim|is lost).*)`)
)

// checkContainers checks that neither the gate nor the agent refuses a container.
func (t *diagnoser) checkContainers() {
	for _, s := range slices.Concat(t.pod.Status.InitContainerStatuses, t.pod.Status.ContainerStatuses) {
		if a, refused := t.explainContainer(startFailure(s)); refused {
			exited := s.State.Terminated
			if exited == nil {
				exited = s.LastTerminationState.Terminated
			}
			if t.agentStartedAfter(exited) {
				a.Fix = "the agent has started since, so wait up to five minutes for kubelet to retry, or recreate the pod"
			}
			if w := s.State.Waiting; w != nil && w.Reason == "CreateContainerError" && t.attachedAfterRefusal() {
				a.Cause = "its devices were not in the pod yet"
				a.Fix = "they are now, so wait until kubelet retries"
			}
			t.advise(Fault, seeGate, "container "+s.Name+" was refused", a)
			t.checkAgent()
			return
		}
	}
}

// checkEphemeralContainers reports a refused container of kubectl debug, which does not disturb the others.
func (t *diagnoser) checkEphemeralContainers() {
	for _, s := range slices.Backward(t.pod.Status.EphemeralContainerStatuses) {
		if p := problem.Parse(startFailure(s)); p.Reason == problem.ContainerRefused {
			t.advise(Mistake, seeCapabilities, "ephemeral container "+s.Name+" was refused", advice.Advice{
				Cause: strconv.Quote(p.Cause),
				Fix: "it cannot be changed or removed, so start another one with fewer capabilities: " +
					"kubectl debug --profile=baseline has no NET_ADMIN, and --profile=restricted has no NET_RAW either",
			})
			return
		}
	}
}

func (t *diagnoser) agentStartedAfter(exited *corev1.ContainerStateTerminated) bool {
	return t.Node != nil && exited != nil && exited.Reason == "StartError" &&
		slices.ContainsFunc(t.Node.Conditions, func(c metav1.Condition) bool {
			return c.Type == v2alpha1.ConditionReady && c.Status == metav1.ConditionTrue && exited.FinishedAt.Before(&c.LastTransitionTime)
		})
}

// attachedAfterRefusal reports whether the pod's last device has become ready since kubelet last tried a container.
func (t *diagnoser) attachedAfterRefusal() (after bool) {
	e := t.latest(failedContainer)
	for _, d := range t.devices {
		if !isReady(d) {
			return false
		}
		after = after || (e.Message != "" && !readySince(d).Before(&e.Last))
	}
	return after
}

// startFailure returns the runtime's message about a container that does not run.
func startFailure(s corev1.ContainerStatus) string {
	exited := s.State.Terminated
	if waiting := s.State.Waiting; waiting != nil {
		if waiting.Reason != "CrashLoopBackOff" {
			return waiting.Message
		}
		exited = s.LastTerminationState.Terminated
	}
	if exited == nil || exited.Reason != "StartError" { // Any other message is the container's own.
		return ""
	}
	return exited.Message
}

func (t *diagnoser) explainContainer(message string) (_ advice.Advice, refused bool) {
	if m := crunRefusal.FindStringSubmatch(message); m != nil {
		return t.explainHook(m[1], "the gate hook has failed, and the runtime has discarded its message"), true
	}
	if m := runcRefusal.FindStringSubmatch(message); m != nil {
		// runc quotes the container's command, and CRI-O quotes runc, so the text may be the tenant's.
		return t.explainHook(m[1], fmt.Sprintf("a hook has failed with %q", m[2])), true
	}
	if p := problem.Parse(message); p.Reason == problem.ContainerRefused {
		return advice.QuoteParts(p.Cause, p.Fix, t.awaitRetry()), true
	}
	_, devices, _ := strings.Cut(message, "unresolvable CDI devices")
	if slices.ContainsFunc(t.drivers, func(driver string) bool { return strings.Contains(devices, driver) }) {
		return advice.Advice{
			Cause: "the runtime has found no CDI spec for its devices, which exists only while they are in the pod",
			Fix: t.asAdministrator(
				"check that the node's agent runs, and that the runtime reads the agent's directory of CDI specs"),
		}, true
	}
	return advice.Advice{Cause: "kubelet has lost its record of the claim", Fix: "recreate the pod"},
		strings.Contains(message, "unable to get claim info")
}

func (t *diagnoser) awaitRetry() string {
	return "kubelet retries; if that fails too, " + t.asAdministrator(supply.CheckAgent)
}

// explainHook explains an exit code of the gate hook. message is for a code that has no meaning of its own.
func (t *diagnoser) explainHook(exitCode, message string) advice.Advice {
	code, _ := strconv.Atoi(exitCode)
	a := advice.Advice{Fix: t.awaitRetry()}
	switch problem.GateCode(code) {
	case problem.GateNotAttached:
		a.Cause = "its devices were not in the pod yet"
	case problem.GateOtherSandbox:
		a.Cause = "its devices were in another sandbox, such as the one that the pod had before a restart"
	case problem.GateDeviceLost:
		a.Cause = "one of its devices has left the pod, because the device was recreated or moved"
	case problem.GateOtherDeviceFiles:
		a.Cause = "its device files changed during the attach"
		a.Fix = "wait until kubelet restarts the container"
	default:
		a.Cause = message
		a.Fix = t.asAdministrator(supply.CheckAgent)
	}
	return a
}
