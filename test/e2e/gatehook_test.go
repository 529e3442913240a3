// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// violationsDir is the directory on the node in which a container creates a file if it starts without its interface.
const violationsDir = "/run/e2e-violations"

// checkingPod creates a pod that always restarts and whose containers all list the claim. A container that starts
// without the interface records that in violationsDir.
func (e *T) checkingPod(name string, claim corev1.PodResourceClaim, ifName string, change func(*corev1.Pod)) {
	e.Helper()
	pod := e.podObject(name, e.node.Name())
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{claim}
	pod.Spec.Volumes = []corev1.Volume{{Name: "violations", VolumeSource: corev1.VolumeSource{
		HostPath: &corev1.HostPathVolumeSource{Path: violationsDir, Type: ptr.To(corev1.HostPathDirectoryOrCreate)},
	}}}
	app := &pod.Spec.Containers[0]
	app.Resources.Claims = []corev1.ResourceClaim{{Name: claim.Name}}
	app.VolumeMounts = []corev1.VolumeMount{{Name: "violations", MountPath: "/violations"}}
	app.Command = []string{"sh", "-c", fmt.Sprintf("ip link show dev %s || touch /violations/%s; exec sleep 1000000", ifName, name)}
	if change != nil {
		change(pod)
	}
	e.createPod(pod)
}

// requireNoViolations asserts that no container has started without its interface.
func (e *T) requireNoViolations() {
	e.Helper()
	require.Empty(e, e.onNode(e.node, "ls "+violationsDir))
}

// requireViolationIsDetected shows that checkingPod detects a missing interface, by starting a pod that has no claim.
func (e *T) requireViolationIsDetected() {
	e.Helper()
	e.checkingPod("no-claim", corev1.PodResourceClaim{Name: "none"}, "dum0", func(pod *corev1.Pod) {
		pod.Spec.ResourceClaims = nil
		pod.Spec.Containers[0].Resources.Claims = nil
	})
	e.eventually(violationsDir, func() string {
		seen := e.onNode(e.node, "ls "+violationsDir+" 2>/dev/null || true")
		return problemIf(seen != "no-claim", fmt.Sprintf("has %q", seen))
	})
	e.deletePods("no-claim")
	e.onNode(e.node, "rm "+violationsDir+"/no-claim")
}

// containerProblem returns an empty string if the pod's container is running. Otherwise it describes the problem. The
// pod's phase is not enough: it is also Running while exited or refused containers wait for a restart.
func (e *T) containerProblem(pod string) string {
	e.Helper()
	object := e.getPod(pod)
	if all := object.Status.ContainerStatuses; len(all) == 0 || all[0].State.Running == nil {
		return "does not run: " + strings.Join(e.events(pod), " | ")
	}
	return ""
}

// waitRunningWithInterface waits until the pod's container is running and has the interface.
func (e *T) waitRunningWithInterface(pod, ifName string) {
	e.Helper()
	e.eventually("container of pod "+pod, func() string {
		if wrong := e.containerProblem(pod); wrong != "" {
			return wrong
		}
		return e.interfaceProblem(pod, ifName)
	})
}

// withInitContainer adds an edited copy of the pod's container as an init container.
func withInitContainer(edit func(*corev1.Container)) func(*corev1.Pod) {
	return func(pod *corev1.Pod) {
		first := *pod.Spec.Containers[0].DeepCopy()
		first.Name = "first"
		edit(&first)
		pod.Spec.InitContainers = []corev1.Container{first}
	}
}

// TestSecondPodWhileAgentIsDown starts more pods with a claim that is in use, while the agent is down. The claim's CDI
// spec exists for the first pod, so only the gate hook can stop the others. No container of any kind may start without
// the device, and each pod gets an event that names the holder. When the agent is back and the first pod is deleted,
// the next pod gets the device.
func TestSecondPodWhileAgentIsDown(t *testing.T) {
	e := start(t)
	e.needsCDI()
	n := e.node
	e.sharedClaim()
	e.requireViolationIsDetected()
	shared := corev1.PodResourceClaim{Name: "net", ResourceClaimName: ptr.To("shared")}
	// Kubelet can unprepare twice for a pod without a grace period: in its periodic cleanup, and when the pod has
	// stopped. In 1.34, the second time takes the claim from the one pod that remains.
	graceful := func(p *corev1.Pod) { p.Spec.TerminationGracePeriodSeconds = ptr.To[int64](1) }
	e.checkingPod("one", shared, "dum0", graceful)
	e.waitRunning("one")
	require.Empty(e, e.interfaceProblem("one", "dum0"))
	// With -q, grep succeeds on a match even if the previous pod's bundle is removed while grep reads it.
	e.onNode(n, "grep -q "+deploy.HookPath+" /run/containerd/io.containerd.runtime.v2.task/k8s.io/*/config.json")

	e.killAgent(n)
	e.checkingPod("two", shared, "dum0", nil)
	e.checkingPod("init", shared, "dum0", withInitContainer(func(c *corev1.Container) {
		c.Command[2] = strings.Replace(c.Command[2], "exec sleep 1000000", "true", 1)
	}))
	e.checkingPod("sidecar", shared, "dum0", withInitContainer(func(c *corev1.Container) { c.RestartPolicy = ptr.To(corev1.ContainerRestartPolicyAlways) }))
	e.checkingPod("never", shared, "dum0", func(pod *corev1.Pod) { pod.Spec.RestartPolicy = corev1.RestartPolicyNever })
	for _, pod := range []string{"two", "init", "sidecar", "never"} {
		e.waitForEvent(pod, "stderr: claim "+e.ns+"/shared is in use by pod "+e.ns+"/one,", "ResourceClaimTemplate", "Recreate")
	}
	// A pod with restartPolicy Never fails without having run.
	e.eventually("pod never", func() string {
		pod := e.getPod("never")
		if pod.Status.Phase != corev1.PodFailed {
			return "is " + string(pod.Status.Phase)
		}
		ended := pod.Status.ContainerStatuses[0].State.Terminated
		require.NotNil(e, ended)
		require.EqualValues(e, 128, ended.ExitCode)
		return ""
	})
	e.requireNoViolations()
	require.Empty(e, e.interfaceProblem("one", "dum0"))

	e.deletePods("init", "sidecar", "never")
	// The gate does not stop a container that does not list the claim, but its pod gets an event.
	e.podWithSharedClaim("unlisted", func(p *corev1.Pod) {
		graceful(p)
		p.Spec.Containers[0].Resources.Claims = nil
	})
	e.waitRunning("unlisted")
	e.startAgent(n)
	e.waitForEvent("unlisted", "RunsWithoutDevice: ", "is in use by pod "+e.ns+"/one")
	e.deletePods("unlisted")
	e.waitForEvent("two", "ClaimInUse: ", "claim "+e.ns+"/shared is in use by pod "+e.ns+"/one")
	require.NotContains(e, strings.Join(e.events("two"), "\n"), "RunsWithoutDevice")
	e.deletePods("one")
	e.waitRunningWithInterface("two", "dum0")
	e.requireNoViolations()
	e.deletePods("two")
	e.waitNoAllocations(n)
	e.waitNoGates(n)
}

// TestSandboxRecreatedWhileAgentIsDown kills a pod's sandbox while the agent is down, so nothing moves the device into
// the new sandbox. The pod's containers must wait for the agent.
func TestSandboxRecreatedWhileAgentIsDown(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.publishVFsAndDummies(n)
	interfaces := map[string]string{"vf": "vf0", "dummy": "dum0"}
	for pod, name := range interfaces {
		e.checkingPod(pod, corev1.PodResourceClaim{Name: "net", ResourceClaimTemplateName: ptr.To(pod)}, name, nil)
	}
	e.waitRunning("vf", "dummy")

	rows := e.allocations(n)
	e.Logf("namespaces: %s", e.onNode(n, "stat -Lc '%n %i' /run/netns/*"))
	e.killAgent(n)
	for _, row := range rows {
		e.kill(n, row.Attachment.SandboxID)
	}
	for pod := range interfaces {
		claim := e.claimOf(pod).Name
		e.waitForEvent(pod, "stderr: claim "+e.ns+"/"+claim+" is in use by pod "+e.ns+"/"+pod+",", "sandbox was recreated", "agent")
	}
	e.requireNoViolations()
	e.Logf("namespaces now: %s", e.onNode(n, "stat -Lc '%n %i' /run/netns/*"))

	e.startAgent(n)
	for pod, name := range interfaces {
		e.waitRunningWithInterface(pod, name)
	}
	e.requireNoViolations()
	e.deletePods("vf", "dummy")
	e.waitNoAllocations(n)
	e.waitNoGates(n)
}

// TestVFLostWhileAgentIsDown removes a VF from its pod by a driver rebind while the agent is down. A restarted
// container must wait for the agent, and its event must report the device's state.
func TestVFLostWhileAgentIsDown(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.publishVFsAndDummies(n)
	e.checkingPod("vf", corev1.PodResourceClaim{Name: "net", ResourceClaimTemplateName: ptr.To("vf")}, "vf0", nil)
	e.waitRunning("vf")
	addr := pciAddr(e.allocationsOf("vf")[0].DeviceName)

	restart := func() { e.kill(n, containerOf(e.getPod("vf"))) }

	e.killAgent(n)
	restart()
	e.eventually("container of pod vf, which still has its VF", func() string {
		if c := e.getPod("vf").Status.ContainerStatuses[0]; c.RestartCount != 1 || c.State.Running == nil {
			return "has not restarted: " + strings.Join(e.events("vf"), " | ")
		}
		_, ok := e.inPod("vf", "grep -q ^sleep /proc/1/cmdline")
		return problemIf(!ok, "has not checked its interface yet")
	})

	e.bindVF(n, addr, "")
	e.atEnd(func() { e.bindVF(n, addr, "igbvf") })
	restart()
	e.waitForEvent("vf", "stderr: device "+addr+" of claim ", " is lost: the device has no driver;")
	e.bindVF(n, addr, "igbvf")
	e.waitForEvent("vf", "stderr: device "+addr+" of claim ", " is on the host")
	e.requireNoViolations()

	e.startAgent(n)
	e.waitRunningWithInterface("vf", "vf0")
	e.requireNoViolations()
	e.deletePods("vf")
	e.waitNoAllocations(n)
	e.waitNoGates(n)
}

// waitNoGates waits until no gate file and no claim CDI spec remains on the node.
func (e *T) waitNoGates(n *lab.Node) {
	e.Helper()
	e.eventually("gates of "+n.Name(), func() string {
		return e.onNode(n, "ls -A /run/cilium/networkdriver/gates; ls /var/run/cdi | grep '"+driverName+"-claim' || true")
	})
}
