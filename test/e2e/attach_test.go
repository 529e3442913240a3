// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// customPod creates a pod with one claim from the template, after change has modified the pod.
func (e *T) customPod(name, node, template string, change func(*corev1.Pod)) {
	e.Helper()
	pod := e.podObject(name, node)
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "net", ResourceClaimTemplateName: &template}}
	pod.Spec.Containers[0].Resources.Claims = []corev1.ResourceClaim{{Name: "net"}}
	change(pod)
	_, err := e.Client.CoreV1().Pods(e.ns).Create(e.ctx, pod, metav1.CreateOptions{})
	require.NoError(e, err)
}

// TestHostNetwork checks that a hostNetwork pod is refused, because it has no network namespace to move a device into.
func TestHostNetwork(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	before := e.hostState(n)
	e.configure(e.node.Name(), sriovPools(vfPool("first", 0)))
	e.waitDevices(e.node.Name(), "first", 1)
	e.class("first", "first")
	e.vlanTemplate("first", "first", 1001)
	e.customPod("a", e.node.Name(), "first", func(pod *corev1.Pod) { pod.Spec.HostNetwork = true })
	e.waitForEvent("a", "host", "network", "claim")
	created, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, "a", metav1.GetOptions{})
	require.NoError(e, err)
	require.Equal(e, corev1.PodPending, created.Status.Phase)
	require.Equal(e, before.Links, e.hostState(n).Links)
	e.deletePods("a")
	e.requireRestored(n, before)
}

// TestSandboxAgain kills a pod's sandbox. The VF must move into the new sandbox with the same VLAN and interface name.
func TestSandboxAgain(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	before := e.hostState(n)
	e.configure(e.node.Name(), sriovPools(vfPool("first", 0)))
	e.waitDevices(e.node.Name(), "first", 1)
	e.class("first", "first")
	e.vlanTemplate("first", "first", 1001)
	e.customPod("a", e.node.Name(), "first", func(pod *corev1.Pod) { pod.Spec.RestartPolicy = corev1.RestartPolicyAlways })
	e.waitRunning("a")
	for range 2 {
		old := e.allocationsOf("a")[0].Attachment
		require.NotNil(e, old)
		e.onNode(n, "ctr -n k8s.io tasks kill -s SIGKILL "+old.SandboxID)
		e.eventually("another sandbox", func() string {
			rows := e.allocationsOf("a")
			if len(rows) != 1 || rows[0].Attachment == nil || rows[0].Attachment.SandboxID == old.SandboxID {
				return fmt.Sprintf("%+v", rows)
			}
			return ""
		})
		e.waitRunning("a")
		now := e.allocationsOf("a")[0].Attachment
		require.NotNil(e, now, "the VF is not in the new sandbox")
		require.NotEqual(e, old.NetNS, now.NetNS)
		require.Contains(e, e.onNode(n, fmt.Sprintf("nsenter --net=%s ip link show sriov0", now.NetNS)), before.Links[vfName(0)].MAC)
		require.Equal(e, 1001, e.vlanOf(n, 0))
	}
	e.deletePods("a")
	e.requireRestored(n, before)
}

// cniConfig is the path of the pod network's CNI configuration on a node.
const cniConfig = "/etc/cni/net.d/10-ptp.conflist"

// TestSecondDeviceVanishes unbinds the second of a pod's two VFs after Prepare and before the sandbox starts. The
// sandbox must fail with an event that names that device, and the first VF must return to the host. The pod starts once
// the second VF is bound again.
func TestSecondDeviceVanishes(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	before := e.hostState(n)
	// Break the CNI configuration, so that sandboxes fail in their network setup until it is repaired.
	good, err := n.ReadFile(e.ctx, cniConfig)
	require.NoError(e, err)
	repair := func() { require.NoError(e, n.WriteFile(e.ctx, cniConfig, good, 0o600)) }
	e.atEnd(repair)
	require.NoError(e, n.WriteFile(e.ctx, cniConfig, []byte(`{"cniVersion": "1.0.0", "name": "pod", "plugins": [{"type": "e2e-nothing"}]}`), 0o600))
	createPodWithTwoVFs(e)
	second := pciAddr(deviceOf(e, e.node.Name(), 1).Name)
	e.atEnd(func() {
		e.bindVF(n, second, "igbvf")
		e.waitVFNames(n)
		e.setMAC(n, 1, before.Links[vfName(1)].MAC)
	})
	e.waitForEvent("two", "e2e-nothing")
	require.Len(e, e.allocations(n), 2)

	e.bindVF(n, second, "")
	repair()
	e.waitForEvent("two", deviceNameOf(second), "FailedCreatePodSandBox", "its link is neither on the host")
	first := e.hostState(n).Links[vfName(0)]
	require.Equal(e, before.Links[vfName(0)], first)

	e.bindVF(n, second, "igbvf")
	e.waitRunning("two")
	require.Contains(e, e.mustInPod("two", "ip link show sriov0"), before.Links[vfName(0)].MAC)
	e.mustInPod("two", "ip link show sriov1")
	e.deletePods("two")
	e.waitNoAllocations(n)
	e.requireRestored(n, before)
}
