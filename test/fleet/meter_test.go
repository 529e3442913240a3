// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/nri/pkg/api"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// The items of a [usage].
const (
	cpuMillis    = "CPU time, ms"
	pageFaults   = "page faults"
	sleeps       = "sleeps and wake-ups"
	collections  = "garbage collections"
	allocatedKiB = "KiB allocated"
	apiRequests  = "API requests"
	systemCalls  = "system calls"
	namespaces   = "new namespaces"
	threads      = "new threads"
	entries      = "changes of namespace"
	sockets      = "sockets"
	rtnetlink    = "rtnetlink requests and frames"
	nftables     = "nftables requests and batches"
	filesOpened  = "files opened"
	filesWritten = "files written"
)

// metricsAddress is in the network namespace of a node.
const metricsAddress = "127.0.0.1:9962"

// usage is what an agent has used, by item.
type usage map[string]float64

// meteredNode is a node with one agent. It runs one pod at a time.
type meteredNode struct {
	*realDriver
	node     *realNode
	agent    *realAgent
	syscalls syscallCounter
	metrics  *http.Client
	started  int
}

func (d *realDriver) addMeteredNode(name, program string) *meteredNode {
	n := &meteredNode{realDriver: d, node: d.addRealNode(name)}
	testenv.IP(d.tb, n.node.netns, "address add 192.0.2.2/24 dev "+parentName)
	n.agent = d.startAgent(n.node, program, "--prometheus-serve-addr="+metricsAddress)
	n.syscalls = countSyscalls(d.tb, n.agent.pid)
	n.metrics = &http.Client{Transport: &http.Transport{
		DisableCompression: true,
		DialContext: func(_ context.Context, network, address string) (net.Conn, error) {
			return testenv.InNetNS(n.node.netns, func() (net.Conn, error) { return net.Dial(network, address) })
		},
	}}
	return n
}

// measure returns what the agent uses during the work. Its answer to one request for its metrics counts as allocated.
func (n *meteredNode) measure(work func()) usage {
	used := n.readMetrics()
	maps.Copy(used, n.readKernel())
	work()
	after := n.readKernel()
	maps.Copy(after, n.readMetrics())
	for item := range used {
		used[item] = after[item] - used[item]
	}
	return used
}

func (n *meteredNode) readKernel() usage {
	audit, err := os.ReadFile(n.plane.AuditLog())
	require.NoError(n.tb, err)
	return usage{
		cpuMillis:    1000 * runTime(n.tb, n.agent.pid).Seconds(),
		pageFaults:   float64(n.stat(n.agent.pid).MinFlt),
		apiRequests:  float64(bytes.Count(audit, fmt.Appendf(nil, `"username":%q`, agentUser))),
		sleeps:       n.syscalls.of(unix.SYS_FUTEX, unix.SYS_NANOSLEEP, unix.SYS_EPOLL_PWAIT),
		systemCalls:  n.syscalls.ofWork(),
		namespaces:   n.syscalls.of(unix.SYS_UNSHARE),
		threads:      n.syscalls.newThreads(),
		entries:      n.syscalls.of(unix.SYS_SETNS),
		sockets:      n.syscalls.of(unix.SYS_SOCKET),
		rtnetlink:    n.syscalls.of(unix.SYS_SENDTO),
		nftables:     n.syscalls.of(unix.SYS_SENDMSG),
		filesOpened:  n.syscalls.of(unix.SYS_OPENAT),
		filesWritten: n.syscalls.of(unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2),
	}
}

func (n *meteredNode) readMetrics() usage {
	response, err := n.metrics.Get("http://" + metricsAddress + "/metrics")
	require.NoError(n.tb, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(n.tb, err)
	value := func(metric string) float64 {
		_, rest, _ := strings.Cut(string(text), "\n"+metric+" ")
		line, _, _ := strings.Cut(rest, "\n")
		number, err := strconv.ParseFloat(line, 64)
		require.NoError(n.tb, err, metric)
		return number
	}
	return usage{
		allocatedKiB: value("go_memstats_alloc_bytes_total") / (1 << 10),
		collections:  value("go_gc_duration_seconds_count"),
	}
}

// afterRunning lets the cost of a start include the background probe and the claim's last status.
const afterRunning = 1500 * time.Millisecond

func (n *meteredNode) addSandbox() *sandbox {
	s := n.newSandbox(n.node)
	n.addPrimary(s, n.started)
	n.started++
	return s
}

// runPod returns the costs of the start and of the end of a pod with a claim.
func (n *meteredNode) runPod() (start, end usage) {
	var s *sandbox
	start = n.measure(func() {
		s = n.addSandbox()
		n.place(s, metav1.NamespaceDefault, network, 1)
		require.NoError(n.tb, n.attachAround(s, func() { time.Sleep(2 * sandboxPause) }))
		_, err := s.awaitAddress()
		require.NoError(n.tb, err)
		time.Sleep(afterRunning)
	})
	end = n.measure(func() {
		n.terminate([]*sandbox{s})
		require.NoError(n.tb, n.release(s))
		n.remove(n.pods[s].object)
		time.Sleep(afterStart)
	})
	return start, end
}

// runPlainPod returns the cost of the whole life of a pod without a claim.
func (n *meteredNode) runPlainPod() usage {
	ctx := n.tb.Context()
	pods := n.admin.CoreV1().Pods(metav1.NamespaceDefault)
	runtime := n.agent.runtime
	return n.measure(func() {
		n.addSandbox()
		pod := newPod(string(uuid.NewUUID()), n.node.name)
		pod.Spec.ResourceClaims = nil
		pod.Spec.Containers[0].Resources.Claims = nil
		pod, err := pods.Create(ctx, pod, metav1.CreateOptions{})
		require.NoError(n.tb, err)
		s := &api.PodSandbox{
			Id: pod.Name, Name: pod.Name, Namespace: pod.Namespace, Uid: string(pod.UID),
			Annotations: map[string]string{"kubernetes.io/config.source": "api"},
		}
		require.NoError(n.tb, runtime.RunPodSandbox(ctx, &api.RunPodSandboxRequest{Pod: s}))
		_, err = runtime.CreateContainer(ctx,
			&api.CreateContainerRequest{Pod: s, Container: &api.Container{Id: pod.Name, Name: "app", PodSandboxId: s.Id}})
		require.NoError(n.tb, err)
		pod.Status.Phase = corev1.PodRunning
		_, err = pods.UpdateStatus(ctx, pod, metav1.UpdateOptions{})
		require.NoError(n.tb, err)
		require.NoError(n.tb, runtime.StopPodSandbox(ctx, &api.StopPodSandboxRequest{Pod: s}))
		require.NoError(n.tb, runtime.RemovePodSandbox(ctx, &api.RemovePodSandboxRequest{Pod: s}))
		n.remove(pod)
		time.Sleep(afterStart)
	})
}

func (n *meteredNode) remove(pod *corev1.Pod) {
	require.NoError(n.tb, n.admin.CoreV1().Pods(pod.Namespace).
		Delete(n.tb.Context(), pod.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64(0))}))
}
