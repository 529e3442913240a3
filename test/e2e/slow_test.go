// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/cputime"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// useDefaultNRITimeout gives the node's runtime the 2 seconds that users have, until the test finishes.
func (e *T) useDefaultNRITimeout() {
	require.NoError(e, e.node.UseDefaultNRITimeout(e.ctx, true))
	e.atEnd(func() { require.NoError(e, e.node.UseDefaultNRITimeout(e.ctx, false)) })
}

// TestSlowDevices attaches devices that take longer than the runtime waits for the agent.
func TestSlowDevices(t *testing.T) {
	e := startWithPlainPFs(t)
	n := e.node
	e.onNode(n, "ip link set up dev "+lab.Uplink+"; ip link set up dev "+lab.Uplink2)
	e.atEnd(func() { e.removeVFs(n) })
	e.checkRestoredAtEnd()
	m := e.markLog(n, deploy.Agent)
	e.useDefaultNRITimeout()
	e.waitForLog(m, "Connected to the container runtime through NRI")
	spec := railSpec()
	spec.Pools[0].Filter.IfNames = []string{lab.Uplink, lab.Uplink2}
	e.configure(n.Name(), spec)
	e.class("nics", "rails")
	e.runSteps([]step{
		{"TwoPhysicalNICs", func(e *T) {
			e.runInFirstSandbox(n, "rails", 2)
			require.NotEmpty(e, e.matchingLogLines(m, "Attaching the pod's devices continues in the background"),
				"the NICs must be slower than the runtime's NRI timeout")
		}},
		{"WaitingNIC", (*T).testWaitingNIC},
		{"SwitchWithoutLACP", (*T).testSwitchWithoutLACP},
		{"SevenVFs", func(e *T) {
			spec := sriovSpec()
			spec.DeviceManagerConfigs.SRIOV.Ifaces[0].VfCount = 7
			e.configure(n.Name(), spec)
			e.runInFirstSandbox(n, "sriov-pool", 7)
		}},
	})
}

// runInFirstSandbox starts and deletes a pod with all devices of a pool. The pod must get them in its first sandbox,
// and the agent must log no error.
func (e *T) runInFirstSandbox(n *lab.Node, pool string, count int) {
	e.Helper()
	e.waitDevices(n.Name(), pool, count)
	e.class(pool, pool)
	var requests []resourceapi.DeviceRequest
	var configs []resourceapi.DeviceClaimConfiguration
	for i := range count {
		name := fmt.Sprint("rail", i)
		requests = append(requests, e.request(name, pool))
		configs = append(configs, config(fmt.Sprintf(`{"podIfName": %q}`, name), name))
	}
	e.template(pool, requests, configs...)
	agentLog := e.markLog(n, deploy.Agent)
	runtimeLog := e.markLog(n, lab.Containerd)
	start := time.Now()
	pod := e.pod("rails", n.Name(), pool)
	e.waitRunning("rails")
	e.Logf("the pod with %d devices runs after %s; its events: %q", count, time.Since(start), e.events("rails"))
	for _, request := range requests {
		require.Empty(e, e.interfaceProblem("rails", request.Name))
	}
	// containerd logs each call when it arrives and when it returns.
	require.Len(e, e.matchingLogLines(runtimeLog, "RunPodSandbox for", string(pod.UID)), 2)
	e.deletePods("rails")
	e.waitNoAllocations(n)
	require.Empty(e, e.matchingLogLines(agentLog, "level=ERROR"))
}

// testSwitchWithoutLACP bonds both NICs, whose switch is a plain Linux bridge.
func (e *T) testSwitchWithoutLACP() {
	e.onNode(e.node, "modprobe bonding max_bonds=0")
	e.template("bonded", []resourceapi.DeviceRequest{e.request("a", "nics"), e.request("b", "nics")},
		config(`{"bond": {"mode": "802.3ad"}, "podIfName": "bond0", "addresses": ["10.77.14.1/24"]}`))
	e.pod("bonded", e.node.Name(), "bonded")
	e.waitRunning("bonded")
	e.waitForEvent("bonded", "gets no LACP messages")
	e.eventually("the claim's conditions", func() string {
		for _, device := range e.claimOf("bonded").Status.Devices {
			if !meta.IsStatusConditionFalse(device.Conditions, "Healthy") {
				return fmt.Sprint(device.Conditions)
			}
		}
		return ""
	})
	e.deletePods("bonded")
	e.waitNoAllocations(e.node)
}

// groupDaemons puts the node's daemons into one cgroup, as systemd does. In the root cgroup, each of their threads
// weighs more than all pods together, including the agent.
const groupDaemons = `set -e; cd /sys/fs/cgroup; mkdir -p system.slice
for pid in $(cat cgroup.procs); do
	read name </proc/$pid/comm || continue
	case $name in kubelet | containerd*) echo $pid >system.slice/cgroup.procs ;; esac
done 2>/dev/null; grep -q . system.slice/cgroup.procs`

// TestWaitingPods measures the start of pods without a claim beside 20 pods that wait for DHCP, again while the
// agent restarts, and then beside the same pods when they run. Half of the 20 list their claim in a container. Run it on
// containerd 2.1.9 too, where a container in the gate hook would block the node's statistics.
func TestWaitingPods(t *testing.T) {
	const count = 20
	e := startChart(t)
	e.onNode(e.node, groupDaemons)
	e.configure(e.node.Name(), subinterfaceSpec(v2alpha1.CiliumNetworkDriverDeviceManagerConfig{
		Macvlan: &v2alpha1.MacvlanDeviceManagerConfig{
			Enabled: true, Parents: []v2alpha1.MacvlanParent{{IfName: lab.Uplink, Links: count}},
		},
	}))
	e.class("shared", "shared")
	e.network("lan", `{namespaceSelector: {}, dhcp: {}}`)
	e.networkTemplate("lan", "shared", "lan", `{"network": %q, "podIfName": "net1"}`)
	var pods []string
	for i := range count {
		pods = append(pods, fmt.Sprint("waiting", i))
		e.customPod(pods[i], e.node.Name(), "lan", func(pod *corev1.Pod) {
			if i%2 == 0 {
				pod.Spec.Containers[0].Resources.Claims = nil
			}
			if i < count/2 {
				withRestarts(pod)
			}
		})
	}
	e.atEnd(func() { e.deletePodsAndWaitForRelease(pods...) })
	var slowest time.Duration
	e.eventually("the first attempts", func() string {
		slowest = max(slowest, e.readStatistics())
		for _, pod := range pods {
			if events := fmt.Sprint(e.events(pod)); !strings.Contains(events, "no DHCP server answered") {
				return pod + ": " + events
			}
		}
		return ""
	})
	waiting := e.medianStart("beside-waiting")
	e.mustShell("kubectl -n kube-system delete --wait=false pod " + e.agentPods()[e.node.Name()].Name)
	restarting := e.medianStart("across-restart")
	e.mustShell(agentRolledOut)
	slowest = max(slowest, e.readStatistics())
	e.requireNoSandbox(pods)

	server, err := e.StartDHCPServer(t.TempDir(), "--no-ping")
	require.NoError(e, err)
	e.stopAtEnd(server)
	e.mustShell("kubectl wait pods --all --for=condition=Ready --timeout=6m")
	e.awaitSteadyConnection()
	running := e.medianStart("beside-running").Seconds()
	e.Logf("waiting / running: %.2f; across a restart / running: %.2f; statistics: at most %v, and %v beside running pods",
		waiting.Seconds()/running, restarting.Seconds()/running, slowest, e.readStatistics())
}

// testWaitingNIC covers the pod that still waits for its DHCP server in the gate hook: one with a physical NIC. Run it
// on containerd 2.1.9 too, where the statistics arrive in time only because the pod stays out of the hook there.
func (e *T) testWaitingNIC() {
	e.network("lan", `{namespaceSelector: {}, dhcp: {}}`)
	e.networkTemplate("lan", "nics", "lan", `{"network": %q, "podIfName": "net1"}`)

	// The statistics list only running containers.
	e.pod("bystander", e.node.Name())
	e.waitRunning("bystander")
	e.customPod("unanswered", e.node.Name(), "lan", withRestarts)
	if e.waitsInHook() {
		e.eventually("a container in the gate hook", func() string {
			return problemIf(e.onNode(e.node, "grep -lsa -E '[-]-(early|brief)=' /proc/[0-9]*/cmdline || true") == "", "no hook is running")
		})
	} else {
		e.waitForEvent("unanswered", "CDI")
	}
	e.Logf("statistics beside the hook: %v", e.readStatistics())
	pod := e.getPod("unanswered")
	require.Nil(e, pod.Status.ContainerStatuses[0].State.Running, "the container runs without a lease")
	e.deletePods("unanswered", "bystander")
	e.waitNoAllocations(e.node)

	server, err := e.StartDHCPServer(e.TempDir(), "--no-ping")
	require.NoError(e, err)
	e.stopAtEnd(server)
	e.customPod("answered", e.node.Name(), "lan", withRestarts)
	e.waitRunning("answered")
	e.mustInPod("answered", "ping -c 1 -W 5 "+lab.DHCPServerAddress)
	e.requireCleanStart("answered")
	e.deletePods("answered")
	e.waitNoAllocations(e.node)
}

// disconnected is in containerd's log whenever it has dropped an NRI plugin.
const disconnected = "connection to plugin"

// awaitSteadyConnection waits until the runtime has kept the agent for a while. Twenty pods that start at once fill the
// node's CPU, and the reconnects that follow would slow down the pods that the others are compared with.
func (e *T) awaitSteadyConnection() {
	mark := e.markLog(e.node, lab.Containerd)
	since := time.Now()
	e.eventually("a steady NRI connection", func() string {
		if len(e.matchingLogLines(mark, disconnected)) > 0 {
			mark = e.markLog(e.node, lab.Containerd)
			since = time.Now()
		}
		return problemIf(time.Since(since) < 30*time.Second, "containerd has dropped the agent recently")
	})
}

// readStatistics returns how long kubelet takes to get the statistics of all containers from the runtime. The request
// ends sooner than the gate hook's wait.
func (e *T) readStatistics() time.Duration {
	began := time.Now()
	require.Contains(e, e.mustShell("kubectl get --request-timeout=30s --raw /api/v1/nodes/"+e.node.Name()+
		"/proxy/stats/summary"), `"containers"`)
	return time.Since(began).Round(10 * time.Millisecond)
}

// requireNoSandbox checks that the pods have not reached the runtime.
func (e *T) requireNoSandbox(pods []string) {
	for _, name := range pods {
		pod := e.getPod(name)
		require.Empty(e, pod.Status.PodIP, name)
		require.Equal(e, corev1.PodPending, pod.Status.Phase, name)
	}
}

// medianStart starts and deletes pods without a claim, in turn. None of them may get a warning.
func (e *T) medianStart(prefix string) time.Duration {
	require.NoError(e, cputime.Start(e.ctx, e.node))
	readCPU := func() cputime.Times {
		used, err := cputime.Read(e.ctx, e.node)
		require.NoError(e, err)
		return used
	}
	before := readCPU()
	start := time.Now()
	mark := e.markLog(e.node, lab.Containerd)
	var times []time.Duration
	for i := range 7 {
		name := fmt.Sprint(prefix, i)
		began := time.Now()
		e.pod(name, e.node.Name())
		e.waitRunning(name)
		times = append(times, time.Since(began).Round(10*time.Millisecond))
		e.requireNoWarning(name)
		e.mustShell("kubectl delete pod --grace-period=1 " + name)
	}
	slices.Sort(times)
	e.Logf("%s: %v; disconnects: %d; CPU seconds in %v: %v", prefix, times, len(e.matchingLogLines(mark, disconnected)),
		time.Since(start).Round(time.Second), readCPU().Since(before))
	return times[len(times)/2]
}
