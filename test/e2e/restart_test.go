// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// publishVFsAndDummies publishes four VFs and three dummy devices, and creates a class and a template for each kind.
func (e *T) publishVFsAndDummies(n *lab.Node) {
	e.Helper()
	e.configure(n.Name(), mixedSpec(3))
	e.waitDevices(n.Name(), "sriov-pool", vfCount)
	e.waitDevices(n.Name(), "fast-net", 3)
	e.class("vf", "sriov-pool")
	e.class("dummy", "fast-net")
	e.template("vf", e.one("vf"), config(`{"vlan": 1001, "podIfName": "vf0"}`))
	e.template("dummy", e.one("dummy"), config(`{"podIfName": "dum0"}`))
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

// TestRestarts restarts the agent and the runtime under a pod with a VF and one with a dummy device.
func TestRestarts(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.publishVFsAndDummies(n)
	idle := e.hostState(n)
	e.pod("vf", n.Name(), "vf")
	e.pod("dummy", n.Name(), "dummy")
	e.waitRunning("vf", "dummy")
	interfaces := map[string]string{"vf": "vf0", "dummy": "dum0"}
	before := e.prepared(n, interfaces)
	require.Len(e, before.Rows, 2)
	for _, row := range before.Rows {
		require.NotNil(e, row.Attachment, "%+v", row)
	}
	// requireUnchanged checks that the agent has recovered its state, and has configured no device a second time.
	requireUnchanged := func(m logMark) {
		e.eventually("state of the prepared devices", func() string { return cmp.Diff(before, e.prepared(n, interfaces)) })
		for _, again := range []string{"Device prepared", "Device attached", "Device freed"} {
			require.Empty(e, e.matchingLogLines(m, again))
		}
	}

	for _, end := range []func(*lab.Node){e.stopAgent, e.killAgent} {
		m := e.markLog(n, deploy.Agent)
		changes := e.watchLinks(n)
		end(n)
		e.startAgent(n)
		e.waitForLog(m, "Prepared devices restored", "devices=2")
		requireUnchanged(m)
		require.Empty(e, changes(), "links of the host changed")
	}

	m := e.markLog(n, deploy.Agent)
	require.NoError(e, n.Restart(e.ctx, lab.Containerd))
	e.waitForLog(m, "Connected to the container runtime through NRI")
	requireUnchanged(m)
	e.pod("late", n.Name(), "vf")
	e.pod("late-dummy", n.Name(), "dummy")
	e.waitRunning("late", "late-dummy")
	require.Empty(e, e.interfaceProblem("late", "vf0"))
	e.deletePods("vf", "dummy")
	e.waitForAllocations(e.node, 2)

	// The other pods and their claims, including the claim status, vanish while the agent is down. Only the node's journal
	// then records which devices to release and which settings to restore.
	e.killAgent(n)
	e.deletePods("late", "late-dummy")
	e.waitNoContainers(n)
	e.startAgent(n)
	e.waitNoAllocations(n)
	require.Empty(e, cmp.Diff(idle, e.hostState(n)))
	require.Empty(e, e.onNode(n, "ls /run/cilium/networkdriver | grep json || true"))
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

	resume := e.holdSandboxes(n)
	e.pod("vf", n.Name(), "vf")
	e.waitForAllocations(e.node, 1)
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
	e.waitForAllocations(e.node, 4)
	// Wait until kubelet has stored the Prepare results too. Otherwise it would call Prepare again, which needs the
	// agent.
	e.eventually("kubelet's checkpoint", func() string {
		devices := strings.Fields(e.onNode(n, `grep -o 'DeviceName[^,]*dummy[0-9]*' /var/lib/kubelet/dra_manager_state | sort -u || true`))
		return problemIf(len(devices) != 3, fmt.Sprint(devices))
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
}

// TestAgentStartsWithoutAPI restarts the agent while the node cannot reach the API server. The agent works from the
// node's journal: it finds the devices in their pods, and returns a device to the host when its sandbox dies. When the
// API server is reachable again, the pod gets its device in a new sandbox, and the agent releases the device of a pod
// that was deleted in between.
func TestAgentStartsWithoutAPI(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.publishVFsAndDummies(n)
	e.customPod("vf", n.Name(), "vf", withRestarts)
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
			return problemIf(found != count, fmt.Sprintf("%d, want %d", found, count))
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
	e.kill(n, sandbox)
	e.waitForLog(m, "Device is back from its pod", "sandbox="+sandbox)
	attached(1)
	e.deletePods("dummy")
	e.waitPodsGone("dummy")

	reconnect()
	e.waitForLog(m, "Prepared devices restored")
	e.waitNextSandbox("vf", sandbox)
	e.waitForAllocations(e.node, 1)
	e.waitRunning("vf")
	e.eventually("VF", func() string { return e.interfaceProblem("vf", "vf0") })
	require.Empty(e, e.matchingLogLines(m, "Device prepared"), "a device was prepared twice")
	e.waitForLog(m, "Registered with kubelet")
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
			_, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, name, metav1.GetOptions{})
			return problemIf(!apierrors.IsNotFound(err), fmt.Sprintf("still exists: %v", err))
		})
	}
}

// TestUnreadableRecord corrupts the claim status data of one device while the agent is down. The agent recovers both
// devices from the journal and repairs the claim status.
func TestUnreadableRecord(t *testing.T) {
	e := daemonsOnNamespaces(t, 1)
	n := e.node
	e.configure(n.Name(), parentSpec(1, parentPool("lan", lab.Uplink, lab.Uplink2)))
	e.class("lan", "lan")
	e.template("lan", e.one("lan"), config(`{"podIfName": "net1"}`))
	for _, pod := range []string{"bad", "good"} {
		e.pod(pod, n.Name(), "lan")
		e.waitRunning(pod)
	}
	bad := e.waitForNetworkData(e.claimOf("bad").Name)
	record := string(bad.Status.Devices[0].Data.Raw)
	rows := e.allocations(n)
	require.Len(e, rows, 2)

	e.killAgent(n)
	bad.Status.Devices[0].Data = &runtime.RawExtension{Raw: []byte(`{"version": "one"}`)}
	_, err := e.Client.ResourceV1().ResourceClaims(e.ns).UpdateStatus(e.ctx, bad, metav1.UpdateOptions{})
	require.NoError(e, err)
	link := e.mustInPod("bad", "ip -o link show net1")

	m := e.markLog(n, deploy.Agent)
	e.startAgent(n)
	e.waitForLog(m, "Prepared devices restored", "devices=2")
	e.eventually("status data of claim "+bad.Name, func() string {
		return cmp.Diff(record, string(e.claimOf("bad").Status.Devices[0].Data.Raw))
	})
	require.Equal(e, link, e.mustInPod("bad", "ip -o link show net1"))

	// Another pod can use the device whose claim status data was corrupted. It is the only free one.
	e.deletePods("bad")
	e.pod("again", n.Name(), "lan")
	e.waitRunning("again")
}

// requireNRIPlugin makes containerd refuse the pod's containers while the agent is not connected.
func requireNRIPlugin(pod *corev1.Pod) {
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, "required-plugins.noderesource.dev", "[networkdriver]")
}
