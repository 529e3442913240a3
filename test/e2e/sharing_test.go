// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// TestForcedDeletion force-deletes a pod that the runtime cannot stop, because its shim is suspended. The scheduler
// reallocates the device immediately. The next pod must wait until the device is back on the host, and gets an event
// that names the holder.
func TestForcedDeletion(t *testing.T) {
	e := start(t)
	e.configure(e.node.Name(), dummySpec(1))
	e.waitDevices(e.node.Name(), "fast-net", 1)
	e.class("dummy", "fast-net")
	e.template("dummy", e.one("dummy"), config(`{"podIfName": "dum0"}`))
	n := e.node
	e.pod("first", n.Name(), "dummy")
	e.waitRunning("first")
	holder := e.claimOf("first")

	sandbox := e.allocations(n)[0].Attachment.SandboxID
	signal := func(name string) {
		e.onNode(n, fmt.Sprintf("kill -%s $(pgrep -f '[c]ontainerd-shim.*%s')", name, sandbox))
	}
	signal("STOP")
	e.atEnd(func() { e.onNode(n, fmt.Sprintf("pkill -CONT -f '[c]ontainerd-shim.*%s' || true", sandbox)) })
	e.deletePods("first")
	e.pod("second", n.Name(), "dummy")
	// Once a minute, kubelet unprepares the claims of pods that are gone from the API server, even if their containers
	// are still running.
	e.eventually("the second pod", func() string {
		events := strings.Join(e.events("second"), " | ")
		rows := e.allocations(n) // Read after the events: the holder must still own the device.
		require.Len(e, rows, 1)
		require.Equal(e, string(holder.UID), rows[0].ClaimUID, "the device was released while its container was running")
		refused := strings.Contains(events, fmt.Sprintf(`request "net": device dummy0 is still held by claim %s/%s`, e.ns, holder.Name)) &&
			strings.Contains(events, e.ns+"/first")
		return problemIf(!refused, "has no event that names the device's holder: "+events)
	})

	signal("CONT")
	e.waitRunning("second")
	require.Empty(e, e.interfaceProblem("second", "dum0"))
	rows := e.allocations(n)
	require.Len(e, rows, 1)
	require.Equal(e, string(e.claimOf("second").UID), rows[0].ClaimUID)
}

// TestSharedClaim references one claim from several pods on a node. One pod gets the device. The others get an event
// and start no container. When the holder is deleted, the next pod gets the device. The claim is reserved for two
// pods before kubelet calls Prepare, and the one whose sandbox starts first gets the device. Kubelet calls Prepare for
// no later pod.
func TestSharedClaim(t *testing.T) {
	e := start(t)
	n := e.node
	e.sharedClaim()
	resume := e.pause(n, lab.Kubelet)
	e.podWithSharedClaim("one")
	e.podWithSharedClaim("two")
	e.eventually("claim", func() string {
		claim, err := e.Client.ResourceV1().ResourceClaims(e.ns).Get(e.ctx, "shared", metav1.GetOptions{})
		require.NoError(e, err)
		n := len(claim.Status.ReservedFor)
		return problemIf(n != 2, fmt.Sprintf("is reserved for %d pods, want 2", n))
	})
	resume()
	holder := "one"
	other := "two"
	e.eventually("pods one and two", func() string {
		for _, pod := range []string{"one", "two"} {
			if len(e.allocationsOf(pod)) > 0 && e.isRunning(pod) {
				holder = pod
				return ""
			}
		}
		return "neither is running with the device"
	})
	if holder == other {
		other = "one"
	}
	require.Empty(e, e.interfaceProblem(holder, "dum0"))
	e.waitRefused(other, holder)

	e.podWithSharedClaim("unlisted", func(p *corev1.Pod) { p.Spec.Containers[0].Resources.Claims = nil })
	e.waitRefused("unlisted", holder)
	e.deletePods("unlisted")
	require.Empty(e, e.interfaceProblem(holder, "dum0"))
	m := e.markLog(n, deploy.Agent)
	e.deletePods(holder)
	e.waitReassigned(m, other)

	// A restarted kubelet calls Prepare again. The holder keeps the device, and a restarted agent rediscovers which pod
	// holds the claim and which pod waits.
	e.podWithSharedClaim("three")
	e.waitRefused("three", other)
	require.NoError(e, n.Restart(e.ctx, lab.Kubelet))
	if e.HasCDI() { // Without CDI, nothing stops the waiting pod while the agent is down.
		require.NoError(e, e.RestartAgent(e.ctx, n))
	}
	require.Empty(e, e.interfaceProblem(other, "dum0"))
	e.requireNeverStarted("three")
	m = e.markLog(n, deploy.Agent)
	e.deletePods(other)
	e.waitReassigned(m, "three")
}

// sharedClaim creates the claim "shared" for the node's only device.
func (e *T) sharedClaim() {
	e.Helper()
	e.configure(e.node.Name(), dummySpec(1))
	e.waitDevices(e.node.Name(), "fast-net", 1)
	e.class("dummy", "fast-net")
	_, err := e.Client.ResourceV1().ResourceClaims(e.ns).Create(e.ctx, &resourceapi.ResourceClaim{
		ObjectMeta: metav1.ObjectMeta{Name: "shared"},
		Spec: resourceapi.ResourceClaimSpec{Devices: resourceapi.DeviceClaim{
			Requests: e.one("dummy"),
			Config:   []resourceapi.DeviceClaimConfiguration{config(`{"podIfName": "dum0"}`)},
		}},
	}, metav1.CreateOptions{})
	require.NoError(e, err)
}

// podWithSharedClaim creates a pod that uses the claim "shared".
func (e *T) podWithSharedClaim(name string, edits ...func(*corev1.Pod)) {
	e.Helper()
	pod := e.podObject(name, e.node.Name())
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "net", ResourceClaimName: new("shared")}}
	pod.Spec.Containers[0].Resources.Claims = []corev1.ResourceClaim{{Name: "net"}}
	for _, edit := range edits {
		edit(pod)
	}
	e.createPod(pod)
}

// waitRefused waits for the pod's event that names the device's holder and the fix, and checks that the pod has not
// started.
func (e *T) waitRefused(pod, holder string) {
	e.Helper()
	e.waitForEvent(pod, "ClaimInUse: ", "claim "+e.ns+"/shared is in use by pod "+e.ns+"/"+holder, "ResourceClaimTemplate", "Recreate")
	e.requireNeverStarted(pod)
}

// waitReassigned waits until the pod runs with the device, and checks that it never ran without the device.
func (e *T) waitReassigned(m logMark, pod string) {
	e.Helper()
	e.eventually("container of pod "+pod, func() string { return e.containerProblem(pod) })
	require.Empty(e, e.interfaceProblem(pod, "dum0"))
	require.NotEmpty(e, e.matchingLogLines(m, "Device attached to its pod", e.ns+"/"+pod), "the agent must log that it attached the device to the next pod")
	rows := e.allocationsOf(pod)
	require.Len(e, rows, 1)
	require.NotNil(e, rows[0].Attachment)
	e.requireNeverExited(pod)
}

// requireNeverExited asserts that no container of the pod has run and exited. A container that the gate hook refused
// has the reason StartError and did not run.
func (e *T) requireNeverExited(pod string) *corev1.Pod {
	e.Helper()
	object := e.getPod(pod)
	for _, status := range object.Status.ContainerStatuses {
		if end := status.LastTerminationState.Terminated; end != nil {
			require.Equal(e, "StartError", end.Reason, "container %s: %+v", status.Name, end)
		}
	}
	return object
}

// requireNeverStarted asserts that no container of the pod has ever started.
func (e *T) requireNeverStarted(pod string) {
	e.Helper()
	for _, status := range e.requireNeverExited(pod).Status.ContainerStatuses {
		require.NotNil(e, status.State.Waiting, "container %s: %+v", status.Name, status.State)
	}
}

// isRunning reports whether the pod is in the Running phase.
func (e *T) isRunning(pod string) bool {
	object := e.getPod(pod)
	return object.Status.Phase == corev1.PodRunning
}
