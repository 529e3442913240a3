// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/cputime"
	"github.com/cilium/networkdriver/test/lab"
)

// groupDaemons puts the node's daemons into one cgroup, as systemd does. In the root cgroup, each of their threads
// weighs more than all pods together, including the agent.
const groupDaemons = `set -e; cd /sys/fs/cgroup; mkdir -p system.slice
for pid in $(cat cgroup.procs); do
	read name </proc/$pid/comm || continue
	case $name in kubelet | containerd*) echo $pid >system.slice/cgroup.procs ;; esac
done 2>/dev/null; grep -q . system.slice/cgroup.procs`

// TestLongWaitingPods measures the start of pods without a claim beside 20 pods that wait for DHCP, and then beside the
// same pods when they run. Half of the 20 list their claim in a container. The others require the NRI plugin, because
// the retries fill the node's CPU, and containerd may then disconnect the agent.
func TestLongWaitingPods(t *testing.T) {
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
	runtimeLog := e.markLog(e.node, lab.Containerd)
	var pods []string
	for i := range count {
		pods = append(pods, fmt.Sprint("waiting", i))
		e.customPod(pods[i], e.node.Name(), "lan", func(pod *corev1.Pod) {
			if i%2 == 0 {
				pod.Spec.Containers[0].Resources.Claims = nil
				requireNRIPlugin(pod)
			}
			if i < count/2 {
				withRestarts(pod)
			}
		})
	}
	e.atEnd(func() { e.deletePodsAndWaitForRelease(pods...) })
	for _, pod := range pods {
		e.waitForEvent(pod, "no DHCP server answered")
	}
	waiting := e.medianStart("beside-waiting")
	e.requireHeldBack(pods, runtimeLog)

	server, err := cluster.StartDHCPServer(t.TempDir(), "--no-ping")
	require.NoError(e, err)
	e.stopAtEnd(server)
	e.mustShell("kubectl wait pods --all --for=condition=Ready --timeout=6m")
	e.Logf("waiting / running: %.2f", waiting.Seconds()/e.medianStart("beside-running").Seconds())
}

// requireHeldBack checks that the pods' containers do not run. For each CreateContainer request that it gives up on,
// containerd may start one container that does not list its claim.
func (e *T) requireHeldBack(pods []string, runtimeLog logMark) {
	var started []string
	for _, name := range pods {
		pod, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, name, metav1.GetOptions{})
		require.NoError(e, err)
		if pod.Status.ContainerStatuses[0].State.Running != nil {
			require.Empty(e, pod.Spec.Containers[0].Resources.Claims, "%s has passed the gate without a lease", name)
			started = append(started, name)
		}
	}
	const closed = "closing plugin"
	e.Logf("disconnects: %d; failed reconnects: %d; started without a lease: %v", len(e.matchingLogLines(runtimeLog, closed)),
		len(e.matchingLogLines(runtimeLog, "failed to synchronize plugin")), started)
	require.LessOrEqual(e, len(started), len(e.matchingLogLines(runtimeLog, closed, "handle CreateContainer")),
		"the agent has let a container start without a lease")
}

// medianStart starts and deletes pods without a claim, in turn. None of them may get a warning.
func (e *T) medianStart(prefix string) time.Duration {
	require.NoError(e, cputime.Start(e.ctx, e.node))
	readCPU := func() cputime.Times {
		used, err := cputime.Read(e.ctx, e.node)
		require.NoError(e, err)
		return used
	}
	before, start := readCPU(), time.Now()
	var times []time.Duration
	for i := range 7 {
		name, began := fmt.Sprint(prefix, i), time.Now()
		e.pod(name, e.node.Name())
		e.waitRunning(name)
		times = append(times, time.Since(began).Round(10*time.Millisecond))
		e.requireNoWarning(name)
		e.mustShell("kubectl delete pod --grace-period=1 " + name)
	}
	slices.Sort(times)
	e.Logf("%s: %v; CPU seconds in %v: %v", prefix, times, time.Since(start).Round(time.Second), readCPU().Since(before))
	return times[len(times)/2]
}
