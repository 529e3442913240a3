// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// waitPublished waits until the device is in the node's ResourceSlices and satisfies the predicate.
func (e *T) waitPublished(node, device string, right func(resourceapi.Device) bool) {
	e.Helper()
	e.eventually("device "+device+" in the ResourceSlices", func() string {
		d, ok := devices(e.slices(node))[device]
		switch {
		case !ok:
			return fmt.Sprintf("is not published; the skipped devices are %+v", e.configStatus(node).SkippedDevices)
		case !right(d):
			return fmt.Sprintf("has the attributes %+v", d.Attributes)
		}
		return ""
	})
}

// deviceOf returns the published device for a VF number.
func deviceOf(e *T, node string, vf int) resourceapi.Device {
	e.Helper()
	for _, d := range devices(e.slices(node)) {
		if attribute(d, "vfID") == fmt.Sprint(vf) {
			return d
		}
	}
	e.Fatalf("node %s does not publish VF %d", node, vf)
	return resourceapi.Device{}
}

// TestDriverOfVF changes a VF's kernel driver. An unbound VF is tainted, or unpublished if the API server does not
// support taints. A VF on vfio-pci is published without an interface and can be put in a VLAN. Back on its original
// driver, the VF is published as before.
func TestDriverOfVF(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	mac := e.hostState(n).Links[vfName(3)].MAC
	dpdk := v2alpha1.CiliumNetworkDriverDevicePoolConfig{PoolName: "dpdk", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{Drivers: []string{"vfio-pci"}}}
	kernel := v2alpha1.CiliumNetworkDriverDevicePoolConfig{PoolName: "kernel", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{Drivers: []string{"igbvf"}}}
	e.configure(e.node.Name(), sriovPools(dpdk, kernel))
	e.waitDevices(e.node.Name(), "kernel", vfCount)
	device := deviceOf(e, e.node.Name(), 3).Name
	e.atEnd(func() {
		e.bindVF(n, pciAddr(device), "igbvf")
		e.waitVFNames(n)
		e.setMAC(n, 3, mac)
	})

	e.bindVF(n, pciAddr(device), "")
	e.eventually("a taint of "+device, func() string {
		d, offered := devices(e.slices(e.node.Name()))[device]
		return problemIf(offered && !slices.ContainsFunc(d.Taints, func(t resourceapi.DeviceTaint) bool { return t.Key == "networkdriver.cilium.io/driver-gone" }), fmt.Sprintf("the taints are %+v", d.Taints))
	})

	e.bindVF(n, pciAddr(device), "vfio-pci")
	e.waitPublished(e.node.Name(), device, func(d resourceapi.Device) bool {
		return attribute(d, "driver") == "vfio-pci" && attribute(d, "pool") == "dpdk" && attribute(d, "kernelIfName") == "" && attribute(d, "mac") == ""
	})
	e.class("dpdk", "dpdk")
	e.template("dpdk", e.one("dpdk"), config(`{"vlan": 1003}`))
	e.template("named", e.one("dpdk"), config(`{"vlan": 1003, "podIfName": "sriov0"}`))
	e.pod("named", e.node.Name(), "named")
	e.waitForEvent("named", "net", "podIfName", "no interface")
	require.Zero(e, e.vlanOf(n, 3))
	e.deletePods("named")
	e.pod("dpdk", e.node.Name(), "dpdk")
	e.waitRunning("dpdk")
	require.Equal(e, 1003, e.vlanOf(n, 3))
	e.deletePods("dpdk")
	e.waitNoAllocations(n)
	require.Zero(e, e.vlanOf(n, 3))

	e.bindVF(n, pciAddr(device), "igbvf")
	e.waitPublished(e.node.Name(), device, func(d resourceapi.Device) bool {
		return attribute(d, "driver") == "igbvf" && attribute(d, "pool") == "kernel" && attribute(d, "kernelIfName") == vfName(3)
	})
}

// TestPinning checks that a prepared device stays in the pool that it was allocated from until it is released, even if
// a new NodeConfig moves it to another pool. It also checks that the agent recreates deleted ResourceSlices.
func TestPinning(t *testing.T) {
	e := daemonsOnNamespaces(t, 1)
	node := e.node.Name()
	e.configure(node, parentSpec(1, parentPool("before", lab.Uplink, lab.Uplink2)))
	e.waitDevices(node, "before", 2)
	e.class("before", "before")
	e.template("before", e.one("before"))
	e.pod("a", node, "before")
	e.waitRunning("a")
	allocated := e.claimOf("a").Status.Allocation.Devices.Results[0]
	require.Equal(e, node+"/before", allocated.Pool)

	e.configure(node, parentSpec(1, parentPool("after", lab.Uplink, lab.Uplink2)))
	requirePinned := func() {
		e.waitDevices(node, "after", 1)
		require.Contains(e, devices(e.waitDevices(node, "before", 1)), allocated.Device)
		require.Equal(e, "before", e.allocationsOf("a")[0].Pool)
	}
	requirePinned()
	e.stopAgent(e.node)
	e.startAgent(e.node)
	requirePinned()

	e.deletePods("a")
	e.waitDevices(node, "before", 0)
	for range 2 {
		deleted := e.waitDevices(node, "after", 2)[0]
		require.NoError(e, e.Client.ResourceV1().ResourceSlices().Delete(e.ctx, deleted.Name, metav1.DeleteOptions{}))
		recreated := e.waitDevices(node, "after", 2)[0]
		require.NotEqual(e, deleted.UID, recreated.UID)
		require.Equal(e, deleted.Spec.Devices, recreated.Spec.Devices)
	}
}

// TestSlices checks that starting and deleting pods does not update the node's ResourceSlices, although their VFs leave
// the host. The pods' traffic appears in the metrics.
func TestSlices(t *testing.T) {
	e := startSRIOV(t)
	node := e.node.Name()
	e.configure(node, sriovSpec())
	e.waitDevices(node, "sriov-pool", vfCount)
	versions := func() map[string]string {
		versions := map[string]string{}
		for _, s := range e.slices(node) {
			versions[s.Name] = s.ResourceVersion
		}
		return versions
	}
	e.class("sriov", "sriov-pool")
	e.vlanTemplate("sriov", "sriov", 1003)
	before := versions()

	e.pod("a", node, "sriov")
	e.pod("b", node, "sriov")
	e.waitRunning("a", "b")
	vf := e.vfOf("a", devices(e.slices(node)))
	require.NotContains(e, e.links(node), vfName(vf))
	require.Equal(e, vfName(vf), attribute(deviceOf(e, node, vf), "kernelIfName"))
	e.requireCountedTraffic()
	require.Equal(e, before, versions(), "attached")

	e.deletePods("a", "b")
	e.waitNoAllocations(e.node)
	// Wait until the VFs are back in the inventory before checking the ResourceSlices.
	e.waitForText(func() string { return string(e.table(e.node, "networkdriver-dra-devices")) },
		vfName(0), vfName(1), vfName(2), vfName(3))
	require.Equal(e, before, versions(), "detached")
}

// parentsOfAllNodes returns a ClusterConfig that publishes these pools of macvlan parents.
func (e *T) parentsOfAllNodes(pools ...v2alpha1.CiliumNetworkDriverDevicePoolConfig) []byte {
	spec := parentSpec(64, pools...)
	spec.Default()
	manifest, err := json.Marshal(spec)
	require.NoError(e, err)
	return fmt.Appendf(nil, `{"apiVersion": "cilium.io/v2alpha1", "kind": "CiliumNetworkDriverClusterConfig",
"metadata": {"name": "parents"}, "spec": {"spec": %s}}`, manifest)
}

// TestClusterConfig configures a node through a ClusterConfig: the operator creates the NodeConfig, the agent applies
// it, and a pod gets a device. When the ClusterConfig is deleted, the free devices are unpublished, and the pod keeps its
// device until the pod is deleted.
func TestClusterConfig(t *testing.T) {
	e := daemonsOnNamespaces(t, 1)
	n := e.node
	require.NoError(e, e.StartOperator(e.ctx, n))
	clusterConfig := e.parentsOfAllNodes(parentPool("first", lab.Uplink), parentPool("second", lab.Uplink2))
	require.NoError(e, e.Apply(e.ctx, clusterConfig))
	for _, pool := range []string{"first", "second"} {
		e.waitDevices(n.Name(), pool, 1)
		e.class(pool, pool)
		e.template(pool, e.one(pool), config(`{"podIfName": "net1"}`))
	}
	e.pod("a", n.Name(), "first")
	e.waitRunning("a")
	require.Empty(e, e.interfaceProblem("a", "net1"))

	require.NoError(e, e.Delete(e.ctx, clusterConfig))
	e.mustShell("kubectl wait --for=delete --timeout=3m ndnc/" + n.Name())
	e.waitDevices(n.Name(), "second", 0)
	e.pod("late", n.Name(), "second")
	e.waitForEvent("late", "FailedScheduling")
	require.Empty(e, e.interfaceProblem("a", "net1"))
	require.Len(e, e.allocations(n), 1)
}
