// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// withNetAdmin has a pod administer its network, and no more.
func withNetAdmin(pod *corev1.Pod) {
	pod.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"NET_ADMIN"}}}
}

// keepLink has the pod stack a link on its interface, which goes into a network namespace that outlasts the pod and is nowhere that the agent
// looks. The node makes that one, since a container of the lab can make no user namespace. there says whether the link still is.
func (e *T) keepLink(n *lab.Node, pod, ifName string) (there func() bool) {
	e.Helper()
	const kept = "/run/kept"
	e.onNode(n, "modprobe macvlan; umount "+kept+"; touch "+kept+"; unshare --net="+kept+" true")
	e.atEnd(func() { e.onNode(n, "umount "+kept+"; rm -f "+kept) })
	e.mustInPod(pod, "ip link add link "+ifName+" name kept type macvlan")
	e.onNode(n, "for ns in /run/netns/* /var/run/netns/*; do nsenter --net=$ns ip link set kept netns "+kept+"; done 2>/dev/null; true")
	there = func() bool {
		return e.onNode(n, "nsenter --net="+kept+" ip -br link show type macvlan") != ""
	}
	require.True(e, there())
	return there
}

// TestKeptLink: a pod with NET_ADMIN cannot go on using its VF by a link that it has hidden, also not if it ends while the agent is away or the
// PF is down. After a pod without, the VF keeps its interface.
func TestKeptLink(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.configure(n.Name(), sriovPools(vfPool("first", 0)))
	e.waitDevices(n.Name(), "first", 1)
	e.class("vf", "first")
	e.template("vf", []resourceapi.DeviceRequest{e.request("net", "vf")}, config(`{"podIfName": "net0", "vlan": 1001}`))
	index := func() string { return e.onNode(n, "cat /sys/class/net/"+vfName(0)+"/ifindex") }

	for _, away := range []bool{false, true} {
		e.changedPod("tenant", n.Name(), "vf", withNetAdmin)
		e.running("tenant")
		there := e.keepLink(n, "tenant", "net0")
		m, reason := e.mark(n, deploy.Agent), "container app of its pod had NET_ADMIN"
		if away {
			e.killAgent(n)
			e.deletePods("tenant")
			e.eventually("containers", func() string { return e.onNode(n, "ls /run/containerd/io.containerd.runtime.v2.task/k8s.io") })
			require.True(e, there(), "the kernel has ended it by itself")
			e.startAgent(n)
			reason = "it is not known what its pod could do"
		} else {
			e.onNode(n, "ip link set "+lab.Uplink+" down")
			e.deletePods("tenant")
			e.eventually("row of the VF", func() string {
				if rows := e.allocations(n); len(rows) != 1 || !strings.Contains(rows[0].Error, lab.Uplink+" is down") {
					return fmt.Sprintf("%+v", rows)
				}
				return ""
			})
			e.onNode(n, "ip link set "+lab.Uplink+" up")
		}
		e.noAllocations(n)
		require.False(e, there(), "the link is still on the VF")
		e.logSays(m, "Interface of a device is made anew", reason)
	}

	before := index()
	e.changedPod("next", n.Name(), "vf", func(pod *corev1.Pod) { pod.Spec.Containers[0].SecurityContext = nil })
	e.running("next")
	e.deletePods("next")
	e.noAllocations(n)
	require.Equal(e, before, index())
}
