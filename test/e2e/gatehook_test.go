// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// violationsDir is the directory on the node in which a container creates a file if it starts without its interface.
const bareDir = "/run/e2e-violations"

// checkingPod creates a pod that always restarts and whose containers all list the claim. A container that starts
// without the interface records that in violationsDir.
func (e *T) witness(name string, claim corev1.PodResourceClaim, ifName string, change func(*corev1.Pod)) {
	e.Helper()
	pod := e.podObject(name, e.node.Name())
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{claim}
	pod.Spec.Volumes = []corev1.Volume{{Name: "violations", VolumeSource: corev1.VolumeSource{
		HostPath: &corev1.HostPathVolumeSource{Path: bareDir, Type: ptr.To(corev1.HostPathDirectoryOrCreate)},
	}}}
	app := &pod.Spec.Containers[0]
	app.Resources.Claims = []corev1.ResourceClaim{{Name: claim.Name}}
	app.VolumeMounts = []corev1.VolumeMount{{Name: "violations", MountPath: "/violations"}}
	app.Command = []string{"sh", "-c", fmt.Sprintf("ip link show dev %s || touch /violations/%s; exec sleep 1000000", ifName, name)}
	if change != nil {
		change(pod)
	}
	_, err := e.Client.CoreV1().Pods(e.ns).Create(e.ctx, pod, metav1.CreateOptions{})
	require.NoError(e, err)
}

// requireNoViolations asserts that no container has started without its interface.
func (e *T) noneBare() {
	e.Helper()
	require.Empty(e, e.onNode(e.node, "ls "+bareDir))
}

// requireViolationIsDetected shows that checkingPod detects a missing interface, by starting a pod that has no claim.
func (e *T) seesBare() {
	e.Helper()
	e.witness("no-claim", corev1.PodResourceClaim{Name: "none"}, "dum0", func(pod *corev1.Pod) {
		pod.Spec.ResourceClaims, pod.Spec.Containers[0].Resources.Claims = nil, nil
	})
	e.eventually(bareDir, func() string {
		if seen := e.onNode(e.node, "ls "+bareDir+" 2>/dev/null || true"); seen != "no-claim" {
			return fmt.Sprintf("has %q", seen)
		}
		return ""
	})
	e.deletePods("no-claim")
	e.onNode(e.node, "rm "+bareDir+"/no-claim")
}

// containerProblem returns an empty string if the pod's container is running. Otherwise it describes the problem. The
// pod's phase is not enough: it is also Running while exited or refused containers wait for a restart.
func (e *T) containerRuns(pod string) string {
	e.Helper()
	object, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, pod, metav1.GetOptions{})
	require.NoError(e, err)
	if all := object.Status.ContainerStatuses; len(all) == 0 || all[0].State.Running == nil {
		return "does not run: " + strings.Join(e.events(pod), " | ")
	}
	return ""
}

// waitRunningWithInterface waits until the pod's container is running and has the interface.
func (e *T) startedWith(pod, ifName string) {
	e.Helper()
	e.eventually("container of pod "+pod, func() string {
		if wrong := e.containerRuns(pod); wrong != "" {
			return wrong
		}
		return e.hasInterface(pod, ifName)
	})
}

// withInitContainer adds an edited copy of the pod's container as an init container.
func beside(edit func(*corev1.Container)) func(*corev1.Pod) {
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
	e.seesBare()
	shared := corev1.PodResourceClaim{Name: "net", ResourceClaimName: ptr.To("shared")}
	e.witness("one", shared, "dum0", nil)
	e.running("one")
	require.Empty(e, e.hasInterface("one", "dum0"))
	// With -q, grep succeeds on a match even if the previous pod's bundle is removed while grep reads it.
	e.onNode(n, "grep -q "+deploy.HookPath+" /run/containerd/io.containerd.runtime.v2.task/k8s.io/*/config.json")

	e.killAgent(n)
	e.witness("two", shared, "dum0", nil)
	e.witness("init", shared, "dum0", beside(func(c *corev1.Container) {
		c.Command[2] = strings.Replace(c.Command[2], "exec sleep 1000000", "true", 1)
	}))
	e.witness("sidecar", shared, "dum0", beside(func(c *corev1.Container) { c.RestartPolicy = ptr.To(corev1.ContainerRestartPolicyAlways) }))
	e.witness("never", shared, "dum0", func(pod *corev1.Pod) { pod.Spec.RestartPolicy = corev1.RestartPolicyNever })
	for _, pod := range []string{"two", "init", "sidecar", "never"} {
		e.eventSays(pod, "stderr: claim "+e.ns+"/shared is in use by pod "+e.ns+"/one,", "ResourceClaimTemplate", "Recreate")
	}
	// A pod with restartPolicy Never fails without having run.
	e.eventually("pod never", func() string {
		pod, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, "never", metav1.GetOptions{})
		require.NoError(e, err)
		if pod.Status.Phase != corev1.PodFailed {
			return "is " + string(pod.Status.Phase)
		}
		ended := pod.Status.ContainerStatuses[0].State.Terminated
		require.NotNil(e, ended)
		require.EqualValues(e, 128, ended.ExitCode)
		return ""
	})
	e.noneBare()
	require.Empty(e, e.hasInterface("one", "dum0"))

	e.deletePods("init", "sidecar", "never")
	// The gate does not stop a container that does not list the claim, but its pod gets an event.
	e.podShared("unlisted", func(p *corev1.Pod) { p.Spec.Containers[0].Resources.Claims = nil })
	e.running("unlisted")
	e.startAgent(n)
	e.eventSays("unlisted", "RunsWithoutDevice: ", "is in use by pod "+e.ns+"/one")
	e.deletePods("unlisted")
	e.eventSays("two", "ClaimInUse: claim "+e.ns+"/shared is in use by pod "+e.ns+"/one")
	require.NotContains(e, strings.Join(e.events("two"), "\n"), "RunsWithoutDevice")
	e.deletePods("one")
	e.startedWith("two", "dum0")
	e.noneBare()
	e.deletePods("two")
	e.noAllocations(n)
	e.noGates(n)
}

// TestSandboxRecreatedWhileAgentIsDown kills a pod's sandbox while the agent is down, so nothing moves the device into
// the new sandbox. The pod's containers must wait for the agent.
func TestSandboxRecreatedWhileAgentIsDown(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.offerBoth(n)
	interfaces := map[string]string{"vf": "vf0", "dummy": "dum0"}
	for pod, name := range interfaces {
		e.witness(pod, corev1.PodResourceClaim{Name: "net", ResourceClaimTemplateName: ptr.To(pod)}, name, nil)
	}
	e.running("vf", "dummy")

	rows := e.allocations(n)
	e.Logf("namespaces: %s", e.onNode(n, "stat -Lc '%n %i' /run/netns/*"))
	e.killAgent(n)
	for _, row := range rows {
		e.onNode(n, fmt.Sprintf("kill -KILL $(cat /run/containerd/io.containerd.runtime.v2.task/k8s.io/%s/init.pid)", row.Attachment.SandboxID))
	}
	for pod := range interfaces {
		claim := e.claimOf(pod).Name
		e.eventSays(pod, "stderr: claim "+e.ns+"/"+claim+" is in use by pod "+e.ns+"/"+pod+",", "sandbox was recreated", "agent")
	}
	e.noneBare()
	e.Logf("namespaces now: %s", e.onNode(n, "stat -Lc '%n %i' /run/netns/*"))

	e.startAgent(n)
	for pod, name := range interfaces {
		e.startedWith(pod, name)
	}
	e.noneBare()
	e.deletePods("vf", "dummy")
	e.noAllocations(n)
	e.noGates(n)
}

// TestVFLostWhileAgentIsDown removes a VF from its pod by a driver rebind while the agent is down. A restarted
// container must wait for the agent, and its event must report the device's state.
func TestVFLostWhileAgentIsDown(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.offerBoth(n)
	e.witness("vf", corev1.PodResourceClaim{Name: "net", ResourceClaimTemplateName: ptr.To("vf")}, "vf0", nil)
	e.running("vf")
	addr := pciAddr(e.allocationsOf("vf")[0].DeviceName)
	container := func() corev1.ContainerStatus {
		pod, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, "vf", metav1.GetOptions{})
		require.NoError(e, err)
		return pod.Status.ContainerStatuses[0]
	}
	restart := func() {
		_, id, _ := strings.Cut(container().ContainerID, "://")
		e.onNode(n, fmt.Sprintf("kill -KILL $(cat /run/containerd/io.containerd.runtime.v2.task/k8s.io/%s/init.pid)", id))
	}

	e.killAgent(n)
	restart()
	e.eventually("container of pod vf, which still has its VF", func() string {
		if c := container(); c.RestartCount != 1 || c.State.Running == nil {
			return "has not restarted: " + strings.Join(e.events("vf"), " | ")
		}
		if _, ok := e.inPod("vf", "grep -q ^sleep /proc/1/cmdline"); !ok {
			return "has not checked its interface yet"
		}
		return ""
	})

	e.bindVF(n, addr, "")
	e.atEnd(func() { e.bindVF(n, addr, "igbvf") })
	restart()
	e.eventSays("vf", "stderr: device "+addr+" of claim ", " is lost: the device has no driver;")
	e.bindVF(n, addr, "igbvf")
	e.eventSays("vf", "stderr: device "+addr+" of claim ", " is on the host")
	e.noneBare()

	e.startAgent(n)
	e.startedWith("vf", "vf0")
	e.noneBare()
	e.deletePods("vf")
	e.noAllocations(n)
	e.noGates(n)
}

// waitNoGates waits until no gate file and no claim CDI spec remains on the node.
func (e *T) noGates(n *lab.Node) {
	e.Helper()
	e.eventually("gates of "+n.Name(), func() string {
		return e.onNode(n, "ls -A /run/cilium/networkdriver/gates; ls /var/run/cdi | grep '"+driverName+"-claim' || true")
	})
}
