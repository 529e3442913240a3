// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// customPod creates a pod with one claim from the template, after change has modified the pod.
func (e *T) customPod(name, node, template string, change func(*corev1.Pod)) {
	e.Helper()
	pod := e.podObject(name, node)
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "net", ResourceClaimTemplateName: &template}}
	pod.Spec.Containers[0].Resources.Claims = []corev1.ResourceClaim{{Name: "net"}}
	change(pod)
	e.createPod(pod)
}

// TestHostNetwork checks that a hostNetwork pod is refused, because it has no network namespace to move a device into.
func TestHostNetwork(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	before := e.hostState(n)
	e.publishVFs(vfPool("first", 0))
	e.vlanTemplate("first", "first", 1001)
	e.customPod("a", e.node.Name(), "first", func(pod *corev1.Pod) { pod.Spec.HostNetwork = true })
	e.waitForEvent("a", "host", "network", "claim")
	created := e.getPod("a")
	require.Equal(e, corev1.PodPending, created.Status.Phase)
	require.Equal(e, before.Links, e.hostState(n).Links)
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

// createPodWithTwoVFs creates the pod "two" with VFs 0 and 1 as sriov0 and sriov1 in VLAN 1001.
func createPodWithTwoVFs(e *T) {
	e.Helper()
	e.publishVFs(vfPool("first", 0), vfPool("second", 1))
	e.template("two", []resourceapi.DeviceRequest{e.request("a", "first"), e.request("b", "second")},
		config(`{"vlan": 1001, "podIfName": "sriov0"}`, "a"), config(`{"vlan": 1001, "podIfName": "sriov1"}`, "b"))
	e.pod("two", e.node.Name(), "two")
}

// links returns the names of the node's links.
func (e *T) links(node string) []string {
	e.Helper()
	var names []string
	for name := range e.hostState(e.Node(node)).Links {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// nicSettings returns the ethtool settings and the GSO and GRO limits of a host interface.
func (e *T) nicSettings(n *lab.Node, link string) string {
	e.Helper()
	return e.onNode(n, fmt.Sprintf("for what in -g -c -k; do ethtool $what %s; done; ip -d link show %[1]s | grep -o 'g[sr]o_[a-z0-9_]* [0-9]*'", link))
}

// TestPodChangesInterface lets a pod rename and reconfigure its interface, and create another link with the old name.
// The VF must return to the host with its original settings, and the pod's own link must not move to the host.
func TestPodChangesInterface(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	// Change some settings first, to show that the agent restores the host's values and not the kernel driver's
	// defaults.
	drivers := e.nicSettings(n, vfName(0))
	e.onNode(n, fmt.Sprintf("ethtool -G %s rx 2048 && ethtool -K %[1]s gro off", vfName(0)))
	settings := e.nicSettings(n, vfName(0))
	require.NotEqual(e, drivers, settings)
	before := e.hostState(n)
	e.publishVFs(vfPool("first", 0))
	e.vlanTemplate("first", "first", 1001)
	e.pod("a", e.node.Name(), "first")
	e.waitRunning("a")
	require.NotContains(e, e.links(e.node.Name()), vfName(0))
	e.mustInPod("a", `set -e
		ip link set sriov0 down
		ip link set sriov0 name foo
		ip link property add dev foo altname a-name-of-the-pod
		ip link add sriov0 type dummy
		ip link set foo address 02:aa:bb:cc:dd:ee mtu 1400
		ip link set foo promisc on allmulticast on
		ip link set foo gso_max_size 20000 gso_max_segs 7 gro_max_size 20000
		ethtool -G foo rx 512 tx 512
		ethtool -C foo rx-usecs 100
		ethtool -K foo tso off rx off gro on
		ip link set foo up`)
	require.Contains(e, e.mustInPod("a", "ip link show foo"), "02:aa:bb:cc:dd:ee")
	e.deletePods("a")
	e.requireRestored(n, before)
	require.NotContains(e, e.onNode(n, "ip -d link show "+vfName(0)), "promiscuity 1")
	// The agent restores these settings when it releases the device, which is after the interface returns to the host.
	e.waitNoAllocations(n)
	require.Equal(e, settings, e.nicSettings(n, vfName(0)))

	// The next pod gets the VF with its original MAC address.
	e.pod("b", e.node.Name(), "first")
	e.waitRunning("b")
	require.Contains(e, e.mustInPod("b", "ip link show sriov0"), before.Links[vfName(0)].MAC)

	// Another link of the host takes the VF's name. The VF returns under a temporary name, and gets its own when that is
	// available again.
	e.onNode(n, fmt.Sprintf("ip link add %s type dummy", vfName(0)))
	e.deletePods("b")
	e.waitNoAllocations(n)
	now := e.hostState(n)
	require.Equal(e, before.Links[vfName(0)], now.Links["netdrv0"], "%+v", now.Links)
	require.Equal(e, before.VFs, now.VFs)
	require.Equal(e, "dummy", now.Links[vfName(0)].Kind)
	e.onNode(n, "ip link del "+vfName(0))
	e.requireRestored(n, before)
	require.Equal(e, settings, e.nicSettings(n, vfName(0)))
	e.onNode(n, fmt.Sprintf("ethtool -G %s rx 1024 && ethtool -K %[1]s gro on", vfName(0)))
	require.Equal(e, drivers, e.nicSettings(n, vfName(0)))
}

// TestNamespaceGone destroys a pod's processes and network namespace while the agent is down. The kernel then moves the
// VFs to the host under the names that they had in the pod. The agent must find and restore them.
func TestNamespaceGone(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	before := e.hostState(n)
	createPodWithTwoVFs(e)
	e.waitRunning("two")
	rows := e.allocations(n)
	require.Len(e, rows, 2)
	netns := rows[0].Attachment.NetNS

	e.stopAgent(n)
	// Kill the processes last. Once one of them has died, kubelet makes the runtime stop the others and remove the
	// namespace.
	e.onNode(n, fmt.Sprintf(`set -e
		for p in /proc/[0-9]*; do
			if [ $p/ns/net -ef %[1]s ]; then set -- "$@" ${p#/proc/}; fi
		done
		[ $# -ge 2 ]
		umount %[1]s
		rm -f %[1]s
		kill -9 "$@"`, netns))
	e.eventually("VFs on the host under the pod's names", func() string {
		links := e.links(e.node.Name())
		return problemIf(!slices.Contains(links, "sriov0") || !slices.Contains(links, "sriov1"), fmt.Sprint(links))
	})
	require.Equal(e, 1001, e.vlanOf(n, 0))

	e.startAgent(n)
	e.deletePods("two")
	e.waitNoAllocations(n)
	e.requireRestored(n, before)
}
