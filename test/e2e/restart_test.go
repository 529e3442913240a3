// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// startVFAndDummyPods starts one pod with a VF and one with a dummy device on the node.
func (e *T) startVFAndDummyPods(n *lab.Node) {
	e.Helper()
	e.publishVFsAndDummies(n)
	e.pod("vf", n.Name(), "vf")
	e.pod("dummy", n.Name(), "dummy")
	e.waitRunning("vf", "dummy")
}

// publishVFsAndDummies publishes four VFs and three dummy devices, and creates a class and a template for each kind.
func (e *T) publishVFsAndDummies(n *lab.Node) {
	e.Helper()
	e.configure(n.Name(), mixedSpec(3))
	e.waitDevices(n.Name(), "sriov-pool", vfCount)
	e.waitDevices(n.Name(), "fast-net", 3)
	e.class("vf", "sriov-pool")
	e.class("dummy", "fast-net")
	e.template("vf", []resourceapi.DeviceRequest{e.request("net", "vf")}, config(`{"vlan": 1001, "podIfName": "vf0"}`))
	e.template("dummy", []resourceapi.DeviceRequest{e.request("net", "dummy")}, config(`{"podIfName": "dum0"}`))
}

// preparedState is everything that the driver has recorded and configured on a node.
type preparedState struct {
	Rows []allocation
	Host hostState
	Pods map[string]string
}

func (e *T) prepared(n *lab.Node, interfaces map[string]string) preparedState {
	e.Helper()
	p := preparedState{Rows: e.allocations(n), Host: e.hostState(n), Pods: map[string]string{}}
	for pod, name := range interfaces {
		p.Pods[pod] = e.mustInPod(pod, "ip -o -d link show "+name)
	}
	return p
}

// TestAgentRestart stops and then kills the agent while pods are running. Each time, the new agent recovers its state
// and configures no device a second time. It releases the devices correctly later.
func TestAgentRestart(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.startVFAndDummyPods(n)
	interfaces := map[string]string{"vf": "vf0", "dummy": "dum0"}
	before := e.prepared(n, interfaces)
	require.Len(e, before.Rows, 2)
	for _, row := range before.Rows {
		require.NotNil(e, row.Attachment, "%+v", row)
	}

	for _, end := range []func(*lab.Node){e.stopAgent, e.killAgent} {
		m := e.markLog(n, deploy.Agent)
		changes := e.watchLinks(n)
		end(n)
		e.startAgent(n)
		e.waitForLog(m, "Prepared devices restored", "devices=2")
		e.eventually("state of the prepared devices", func() string { return cmp.Diff(before, e.prepared(n, interfaces)) })
		require.Empty(e, changes(), "links of the host changed")
		for _, again := range []string{"Device prepared", "Device attached", "Device freed"} {
			require.Empty(e, e.matchingLogLines(m, again))
		}
	}

	e.deletePods("vf", "dummy")
	e.waitNoAllocations(n)
}

// TestAgentDiesBeforeSandbox kills the agent between Prepare and the start of the pod's sandbox. In the first case, the
// agent is back before the sandbox has started, and attaches the device from its recovered state (containerd accepts no
// NRI plugin while it creates a sandbox). In the second case, the sandbox starts without the agent, which attaches the
// device later. A container that lists the claim does not run without the device, and neither does a pod that requires
// the NRI plugin by annotation.
func TestAgentDiesBeforeSandbox(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.publishVFsAndDummies(n)
	waitForRows := func(rows int) {
		e.eventually("allocation table", func() string {
			if got := len(e.allocations(n)); got != rows {
				return fmt.Sprintf("%d rows, want %d", got, rows)
			}
			return ""
		})
	}

	resume := e.holdSandboxes(n)
	e.pod("vf", n.Name(), "vf")
	waitForRows(1)
	e.killAgent(n)
	m := e.markLog(n, deploy.Agent)
	require.NoError(e, e.StartAgent(e.ctx, n))
	e.waitForLog(m, "Prepared devices restored", "devices=1")
	resume()
	e.waitRunning("vf")
	e.eventually("VF", func() string { return e.interfaceProblem("vf", "vf0") })
	require.Empty(e, e.matchingLogLines(m, "Device prepared"), "a device was prepared twice")

	e.waitForLog(m, "Registered with kubelet")
	resume = e.holdSandboxes(n)
	notListed := func(pod *corev1.Pod) { pod.Spec.Containers[0].Resources.Claims = nil }
	e.customPod("dummy", n.Name(), "dummy", notListed)
	e.pod("gated", n.Name(), "dummy")
	e.customPod("strict", n.Name(), "dummy", func(pod *corev1.Pod) {
		notListed(pod)
		requireNRIPlugin(pod)
	})
	waitForRows(4)
	// Wait until kubelet has stored the Prepare results too. Otherwise it would call Prepare again, which needs the
	// agent.
	e.eventually("kubelet's checkpoint", func() string {
		devices := strings.Fields(e.onNode(n, `grep -o 'DeviceName[^,]*dummy[0-9]*' /var/lib/kubelet/dra_manager_state | sort -u || true`))
		if len(devices) != 3 {
			return fmt.Sprint(devices)
		}
		return ""
	})
	e.killAgent(n)
	resume()
	e.waitRunning("dummy")
	require.NotEmpty(e, e.interfaceProblem("dummy", "dum0"), "the device must not be in the pod while the agent is down")
	e.waitForEvent("strict", `required plugin "networkdriver" not present`)
	e.waitForEvent("gated", "unresolvable CDI device")
	e.requireNeverStarted("gated")
	m = e.markLog(n, deploy.Agent)
	e.startAgent(n)
	e.waitRunning("strict", "gated")
	for _, pod := range []string{"dummy", "strict", "gated"} {
		e.eventually(pod, func() string { return e.interfaceProblem(pod, "dum0") })
	}
	require.Len(e, e.matchingLogLines(m, "Device attached", "interface=dum0"), 3)
	require.Empty(e, e.matchingLogLines(m, "Device prepared"), "a device was prepared twice")

	e.deletePods("vf", "dummy", "gated", "strict")
	e.waitNoAllocations(n)
}

// TestPodDeletedByForceWhileAgentIsDown removes pods and their claims, including the claim status, while the agent is
// down. Only the node's journal then records which devices to release and which settings to restore.
func TestPodDeletedByForceWhileAgentIsDown(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.publishVFsAndDummies(n)
	before := e.hostState(n)
	e.pod("vf", n.Name(), "vf")
	e.pod("dummy", n.Name(), "dummy")
	e.waitRunning("vf", "dummy")
	e.killAgent(n)
	now := int64(0)
	for _, pod := range []string{"vf", "dummy"} {
		require.NoError(e, e.Client.CoreV1().Pods(e.ns).Delete(e.ctx, pod, metav1.DeleteOptions{GracePeriodSeconds: &now}))
	}
	e.waitPodsGone("vf", "dummy")
	e.eventually("containers", func() string { return e.onNode(n, "ls /run/containerd/io.containerd.runtime.v2.task/k8s.io") })
	e.startAgent(n)
	e.waitNoAllocations(n)
	require.Empty(e, cmp.Diff(before, e.hostState(n)))
	require.Empty(e, e.onNode(n, "ls /run/cilium/networkdriver | grep json || true"))
}

// TestAgentStartsWithoutAPI restarts the agent while the node cannot reach the API server. The agent works from the
// node's journal: it finds the devices in their pods, and returns a device to the host when its sandbox dies. When the
// API server is reachable again, the pod gets its device in a new sandbox, and the agent releases the device of a pod
// that was deleted in between.
func TestAgentStartsWithoutAPI(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.publishVFsAndDummies(n)
	always := func(pod *corev1.Pod) { pod.Spec.RestartPolicy = corev1.RestartPolicyAlways }
	e.customPod("vf", n.Name(), "vf", always)
	e.pod("dummy", n.Name(), "dummy")
	e.waitRunning("vf", "dummy")
	attached := func(count int) {
		e.Helper()
		e.eventually("devices in pods", func() string {
			found := 0
			for _, row := range e.allocations(n) {
				if row.Attachment != nil {
					found++
				}
			}
			if found != count {
				return fmt.Sprintf("%d, want %d", found, count)
			}
			return ""
		})
	}
	attached(2)
	sandbox := e.allocationsOf("vf")[0].Attachment.SandboxID

	reconnect := e.disconnectFromAPI(n)
	m := e.markLog(n, deploy.Agent)
	e.killAgent(n)
	require.NoError(e, e.StartAgent(e.ctx, n))
	e.waitForLog(m, "Running from the last node config", "generation=")
	e.waitForLog(m, "devices are restored from the node's journal alone", "devices=2")
	e.waitForLog(m, "Connected to the container runtime through NRI")
	attached(2)

	// kubelet stops the sandbox, but cannot create the next one until it can read the claim.
	e.onNode(n, "ctr -n k8s.io tasks kill -s SIGKILL "+sandbox)
	e.waitForLog(m, "Device is back from its pod", "sandbox="+sandbox)
	attached(1)
	now := int64(0)
	require.NoError(e, e.Client.CoreV1().Pods(e.ns).Delete(e.ctx, "dummy", metav1.DeleteOptions{GracePeriodSeconds: &now}))
	e.waitPodsGone("dummy")

	reconnect()
	e.waitForLog(m, "Prepared devices restored")
	e.eventually("the VF in the pod's next sandbox", func() string {
		rows := e.allocations(n)
		if len(rows) != 1 || rows[0].Attachment == nil || rows[0].Attachment.SandboxID == sandbox {
			return fmt.Sprintf("%+v", rows)
		}
		return ""
	})
	e.waitRunning("vf")
	e.eventually("VF", func() string { return e.interfaceProblem("vf", "vf0") })
	require.Empty(e, e.matchingLogLines(m, "Device prepared"), "a device was prepared twice")
	e.waitForLog(m, "Registered with kubelet")
	e.deletePods("vf")
	e.waitNoAllocations(n)
}

// disconnectFromAPI blocks the node's connections to the API server until reconnect is called.
func (e *T) disconnectFromAPI(n *lab.Node) (reconnect func()) {
	e.Helper()
	const rule = `$(sed -n 's|.*server: https://\([0-9.]*\)$|to \1 ipproto tcp dport 443 unreachable|p' ` + lab.AdminKubeconfig + `)`
	e.onNode(n, "ip rule add "+rule)
	reconnect = func() {
		e.Helper()
		e.onNode(n, "ip rule del "+rule+" 2>/dev/null || true")
	}
	e.atEnd(reconnect)
	return reconnect
}

// waitPodsGone waits until the pods no longer exist in the API server.
func (e *T) waitPodsGone(names ...string) {
	e.Helper()
	for _, name := range names {
		e.eventually("pod "+name, func() string {
			if _, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
				return fmt.Sprintf("still exists: %v", err)
			}
			return ""
		})
	}
}

// TestRuntimeRestart restarts containerd. The agent reconnects, attached devices stay in their pods, new pods get their
// devices, and all devices return to the host afterwards.
func TestRuntimeRestart(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.startVFAndDummyPods(n)
	interfaces := map[string]string{"vf": "vf0", "dummy": "dum0"}
	before := e.prepared(n, interfaces)

	m := e.markLog(n, deploy.Agent)
	require.NoError(e, n.Restart(e.ctx, lab.Containerd))
	e.waitForLog(m, "Connected to the container runtime through NRI")
	e.eventually("state of the prepared devices", func() string { return cmp.Diff(before, e.prepared(n, interfaces)) })
	require.Empty(e, e.matchingLogLines(m, "Device prepared"))
	require.Empty(e, e.matchingLogLines(m, "Device attached"))

	e.pod("late", n.Name(), "vf")
	e.waitRunning("late")
	require.Empty(e, e.interfaceProblem("late", "vf0"))
	e.deletePods("vf", "dummy", "late")
	e.waitNoAllocations(n)
}

// TestUnreadableRecord corrupts the claim status data of one device while the agent is down. The agent recovers both
// devices from the journal and repairs the claim status.
func TestUnreadableRecord(t *testing.T) {
	e := start(t)
	n := e.node
	e.configure(e.node.Name(), dummySpec(2))
	e.waitDevices(e.node.Name(), "fast-net", 2)
	e.class("dummy", "fast-net")
	e.template("dummy", []resourceapi.DeviceRequest{e.request("net", "dummy")}, config(`{"podIfName": "dum0"}`))
	e.pod("bad", e.node.Name(), "dummy")
	e.pod("good", e.node.Name(), "dummy")
	e.waitRunning("bad", "good")
	bad := e.waitForNetworkData(e.claimOf("bad").Name)
	record := string(bad.Status.Devices[0].Data.Raw)
	rows := e.allocations(n)
	require.Len(e, rows, 2)

	e.killAgent(n)
	bad.Status.Devices[0].Data = &runtime.RawExtension{Raw: []byte(`{"version": "one"}`)}
	_, err := e.Client.ResourceV1().ResourceClaims(e.ns).UpdateStatus(e.ctx, bad, metav1.UpdateOptions{})
	require.NoError(e, err)
	link := e.mustInPod("bad", "ip -o link show dum0")

	m := e.markLog(n, deploy.Agent)
	e.startAgent(n)
	e.waitForLog(m, "Prepared devices restored", "devices=2")
	e.eventually("status data of claim "+bad.Name, func() string {
		return cmp.Diff(record, string(e.claimOf("bad").Status.Devices[0].Data.Raw))
	})
	require.Equal(e, link, e.mustInPod("bad", "ip -o link show dum0"))

	e.deletePods("bad", "good")
	e.waitNoAllocations(n)
	// Another pod can use the device whose claim status data was corrupted.
	e.template("again", []resourceapi.DeviceRequest{withIfName(e.request("net", "dummy"), bad.Status.Devices[0].Device)})
	e.pod("again", e.node.Name(), "again")
	e.waitRunning("again")
	e.deletePods("again")
}

// requireNRIPlugin makes containerd refuse the pod's containers while the agent is not connected.
func requireNRIPlugin(pod *corev1.Pod) {
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, "required-plugins.noderesource.dev", "[networkdriver]")
}
