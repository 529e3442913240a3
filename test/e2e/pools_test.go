// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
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
		if offered && !slices.ContainsFunc(d.Taints, func(t resourceapi.DeviceTaint) bool { return t.Key == "networkdriver.cilium.io/driver-gone" }) {
			return fmt.Sprintf("the taints are %+v", d.Taints)
		}
		return ""
	})

	e.bindVF(n, pciAddr(device), "vfio-pci")
	e.waitPublished(e.node.Name(), device, func(d resourceapi.Device) bool {
		return attribute(d, "driver") == "vfio-pci" && attribute(d, "pool") == "dpdk" && attribute(d, "kernelIfName") == "" && attribute(d, "mac") == ""
	})
	e.class("dpdk", "dpdk")
	e.template("dpdk", []resourceapi.DeviceRequest{e.request("net", "dpdk")}, config(`{"vlan": 1003}`))
	e.template("named", []resourceapi.DeviceRequest{e.request("net", "dpdk")}, config(`{"vlan": 1003, "podIfName": "sriov0"}`))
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
// a new NodeConfig moves it to another pool.
func TestPinning(t *testing.T) {
	e := startSRIOV(t)
	e.configure(e.node.Name(), sriovPools(vfPool("before", 0, 1)))
	e.waitDevices(e.node.Name(), "before", 2)
	e.class("before", "before")
	e.vlanTemplate("before", "before", 1001)
	e.pod("a", e.node.Name(), "before")
	e.waitRunning("a")
	device := e.allocationsOf("a")[0].DeviceName
	claim := e.claimOf("a").Status.Allocation.Devices.Results[0]
	require.Equal(e, e.node.Name()+"/before", claim.Pool)

	e.configure(e.node.Name(), sriovPools(vfPool("after", 0, 1)))
	e.waitDevices(e.node.Name(), "after", 1)
	require.Contains(e, devices(e.waitDevices(e.node.Name(), "before", 1)), device)
	require.Equal(e, "before", e.allocationsOf("a")[0].Pool)
	require.Equal(e, vfName(int(*devices(e.slices(e.node.Name()))[device].Attributes["vfID"].IntValue)),
		attribute(devices(e.slices(e.node.Name()))[device], "kernelIfName"), "the attribute must keep the host's interface name while the VF is in the pod")
	// The device also stays in its pool after an agent restart.
	require.NoError(e, e.RestartAgent(e.ctx, e.node))
	e.eventually("allocations after a restart", func() string {
		out, err := e.DumpTable(e.ctx, e.node, "networkdriver-dra-allocations")
		if err != nil || !strings.Contains(string(out), device) {
			return fmt.Sprintf("%s %v", out, err)
		}
		return ""
	})
	require.Contains(e, devices(e.waitDevices(e.node.Name(), "before", 1)), device)
	e.waitDevices(e.node.Name(), "after", 1)

	e.deletePods("a")
	e.waitDevices(e.node.Name(), "after", 2)
	e.waitDevices(e.node.Name(), "before", 0)
}

// TestSlices checks that starting and deleting a pod does not update the node's ResourceSlices, and that the agent
// recreates deleted ResourceSlices.
func TestSlices(t *testing.T) {
	e := startSRIOV(t)
	e.configure(e.node.Name(), sriovSpec())
	e.waitDevices(e.node.Name(), "sriov-pool", vfCount)
	versions := func() map[string]string {
		versions := map[string]string{}
		for _, s := range e.slices(e.node.Name()) {
			versions[s.Name] = s.ResourceVersion
		}
		return versions
	}
	e.class("sriov", "sriov-pool")
	e.vlanTemplate("sriov", "sriov", 1001)
	before := versions()
	e.pod("a", e.node.Name(), "sriov")
	e.waitRunning("a")
	require.NotContains(e, e.links(e.node.Name()), vfName(e.vfOf("a", devices(e.slices(e.node.Name())))))
	require.Equal(e, before, versions(), "attached")
	e.deletePods("a")
	e.waitNoAllocations(e.node)
	// Wait until the VF is back in the inventory before checking the ResourceSlices.
	e.eventually("inventory", func() string {
		out := string(e.table(e.node, "networkdriver-dra-devices"))
		for vf := range vfCount {
			if !strings.Contains(out, `"`+vfName(vf)+`"`) {
				return vfName(vf) + " is missing"
			}
		}
		return ""
	})
	require.Equal(e, before, versions(), "detached")

	for range 2 {
		for _, name := range slices.Collect(maps.Keys(versions())) {
			require.NoError(e, e.Client.ResourceV1().ResourceSlices().Delete(e.ctx, name, metav1.DeleteOptions{}))
		}
		e.waitDevices(e.node.Name(), "sriov-pool", vfCount)
	}
	for name := range versions() {
		require.NotContains(e, before, name)
	}
	require.Equal(e, lab.Uplink, attribute(deviceOf(e, e.node.Name(), 0), "pfName"))
}
