// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// withNetAdmin makes the pod's container unprivileged, with NET_ADMIN added.
func withNetAdmin(pod *corev1.Pod) {
	pod.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"NET_ADMIN"}}}
}

// hiddenNetNS is a network namespace that outlives pods, at a path that the agent does not search.
const hiddenNetNS = "/run/kept"

// hideLink creates a macvlan link on the pod's interface and moves it to hiddenNetNS. The returned function reports
// whether the link still exists.
func (e *T) hideLink(n *lab.Node, pod, ifName string) (there func() bool) {
	e.Helper()
	return e.hideLinkWith(n, func() {
		e.mustInPod(pod, "ip link add link "+ifName+" name kept type macvlan")
		e.onNode(n, "for ns in /run/netns/* /var/run/netns/*; do nsenter --net=$ns ip link set kept netns "+hiddenNetNS+"; done 2>/dev/null; true")
	})
}

// hideLinkWith creates hiddenNetNS and calls hide, which must put a macvlan link there. The namespace is created on the
// node, because a container in the lab cannot create a user namespace.
func (e *T) hideLinkWith(n *lab.Node, hide func()) (there func() bool) {
	e.Helper()
	e.onNode(n, "modprobe macvlan; umount "+hiddenNetNS+"; touch "+hiddenNetNS+"; unshare --net="+hiddenNetNS+" true")
	e.atEnd(func() { e.onNode(n, "umount "+hiddenNetNS+"; rm -f "+hiddenNetNS) })
	hide()
	there = func() bool {
		return e.onNode(n, "nsenter --net="+hiddenNetNS+" ip -br link show type macvlan") != ""
	}
	require.True(e, there())
	return there
}

// TestKeptLink checks that a pod with NET_ADMIN cannot keep using its VF through a hidden link, even if the pod is
// deleted while the agent or the PF is down. After a pod without NET_ADMIN, the VF keeps its interface.
func TestKeptLink(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.configure(n.Name(), sriovPools(vfPool("first", 0)))
	e.waitDevices(n.Name(), "first", 1)
	e.class("vf", "first")
	e.template("vf", e.one("vf"), config(`{"podIfName": "net0", "vlan": 1001}`))
	index := func() string { return e.onNode(n, "cat /sys/class/net/"+vfName(0)+"/ifindex") }

	for _, away := range []bool{false, true} {
		e.customPod("tenant", n.Name(), "vf", withNetAdmin)
		e.waitRunning("tenant")
		there := e.hideLink(n, "tenant", "net0")
		m := e.markLog(n, deploy.Agent)
		reason := "container app of its pod had NET_ADMIN"
		if away {
			e.killAgent(n)
			e.deletePods("tenant")
			e.waitNoContainers(n)
			require.True(e, there(), "the hidden link must survive the pod, or the test proves nothing")
			e.startAgent(n)
			reason = "its pod's capabilities are unknown"
		} else {
			e.onNode(n, "ip link set "+lab.Uplink+" down")
			e.deletePods("tenant")
			e.eventually("allocation table row of the VF", func() string {
				rows := e.allocations(n)
				return problemIf(len(rows) != 1 || !strings.Contains(rows[0].Error, lab.Uplink+" is down"), fmt.Sprintf("%+v", rows))
			})
			e.onNode(n, "ip link set "+lab.Uplink+" up")
		}
		e.waitNoAllocations(n)
		require.False(e, there(), "the hidden link still exists on the VF")
		e.waitForLog(m, "Rebinding the driver of a device to recreate its interface", reason)
	}

	before := index()
	e.customPod("next", n.Name(), "vf", func(pod *corev1.Pod) { pod.Spec.Containers[0].SecurityContext = nil })
	e.waitRunning("next")
	e.deletePods("next")
	e.waitNoAllocations(n)
	require.Equal(e, before, index())
}

// TestSharedNICCapabilities checks the capability rules for subinterfaces. On a macvlan or ipvlan parent, nothing
// removes a hidden link or checks a frame's VLAN tag. The agent therefore refuses a pod that has NET_ADMIN or NET_RAW,
// and refuses such a container when it is added to a running pod.
func TestSharedNICCapabilities(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	spec := subinterfaceSpec(v2alpha1.CiliumNetworkDriverDeviceManagerConfig{Macvlan: &v2alpha1.MacvlanDeviceManagerConfig{
		Enabled: true, Parents: []v2alpha1.MacvlanParent{{IfName: lab.Uplink, Mode: "bridge", Links: 8}},
	}})
	spec.Pools[0].Claims = v2alpha1.ClaimsNetworkOnly
	e.configure(n.Name(), spec)
	e.waitSubinterfaces(n, 8)
	e.class("shared", "shared")
	e.network("lan", `{namespaceSelector: {}, vlan: 1001}`)
	e.networkTemplate("lan", "shared", "lan", `{"network": %q, "podIfName": "net0"}`)
	without := &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"NET_RAW"}}}

	e.customPod("admin", n.Name(), "lan", withNetAdmin)
	e.customPod("raw", n.Name(), "lan", func(pod *corev1.Pod) { pod.Spec.Containers[0].SecurityContext = nil })
	e.customPod("tenant", n.Name(), "lan", func(pod *corev1.Pod) { pod.Spec.Containers[0].SecurityContext = without })
	e.waitForEvent("admin", "container app has NET_ADMIN", "pool shared")
	e.waitForEvent("raw", "container app has NET_RAW", "securityContext.capabilities.drop")
	e.waitRunning("tenant")
	require.Len(e, e.allocations(n), 1)

	pods := e.Client.CoreV1().Pods(e.ns)
	require.NoError(e, retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		pod, err := pods.Get(e.ctx, "tenant", metav1.GetOptions{})
		if err != nil {
			return err
		}
		for name, context := range map[string]*corev1.SecurityContext{"harmless": without, "sniffer": nil} {
			pod.Spec.EphemeralContainers = append(pod.Spec.EphemeralContainers, corev1.EphemeralContainer{EphemeralContainerCommon: corev1.EphemeralContainerCommon{
				Name: name, Image: lab.TestImage, ImagePullPolicy: corev1.PullIfNotPresent, Command: []string{"sleep", "1000000"}, SecurityContext: context,
			}})
		}
		_, err = pods.UpdateEphemeralContainers(e.ctx, "tenant", pod, metav1.UpdateOptions{})
		return err
	}))
	e.waitForEvent("tenant", "container sniffer has NET_RAW")
	e.eventually("ephemeral containers", func() string {
		pod, err := pods.Get(e.ctx, "tenant", metav1.GetOptions{})
		require.NoError(e, err)
		var running []string
		for _, c := range pod.Status.EphemeralContainerStatuses {
			if c.State.Running != nil {
				running = append(running, c.Name)
			}
		}
		return problemIf(!slices.Equal(running, []string{"harmless"}), fmt.Sprintf("the running containers are %q", running))
	})
}
