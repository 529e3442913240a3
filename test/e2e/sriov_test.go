// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// TestSRIOV runs the manual's SR-IOV example on a PF without VFs. The agent creates the VFs. Pods in the same VLAN
// reach each other, and pods in different VLANs do not. Afterwards every VF is restored.
func TestSRIOV(t *testing.T) {
	e := startWithoutVFs(t)
	n := e.node
	e.configure(e.node.Name(), sriovSpec())
	e.waitDevices(e.node.Name(), "sriov-pool", vfCount)
	require.Equal(e, fmt.Sprint(vfCount), e.onNode(n, "cat "+numVFs))
	e.waitVFNames(n)
	before := e.hostState(n)
	require.Len(e, before.VFs, vfCount)
	var offered map[string]resourceapi.Device
	e.eventually("slices", func() string {
		offered = devices(e.slices(e.node.Name()))
		for name, d := range offered {
			if want := lab.Uplink + "v" + attribute(d, "vfID"); attribute(d, "kernelIfName") != want {
				return fmt.Sprintf("device %s does not have the name %s: %+v", name, want, d.Attributes)
			}
		}
		return ""
	})
	for name, d := range offered {
		require.Equal(e, name, attribute(d, "ifName"))
		require.Equal(e, "sriov-pool", attribute(d, "pool"))
		require.Equal(e, "sr-iov", attribute(d, "deviceManager"))
		require.Equal(e, lab.Uplink, attribute(d, "pfName"))
		require.Equal(e, "igbvf", attribute(d, "driver"))
		require.Equal(e, "0x8086", attribute(d, "vendor"))
		require.Equal(e, "0x10ca", attribute(d, "deviceID"))
		require.Equal(e, "1500", attribute(d, "mtu"))
		require.Equal(e, pciAddr(name), attribute(d, "resource.kubernetes.io/pciBusID"))
		link := before.Links[attribute(d, "kernelIfName")]
		require.Equal(e, link.MAC, attribute(d, "mac"))
		require.Equal(e, pciAddr(name), link.Parent)
	}

	e.class("sriov-pool.networkdriver.cilium.io", "sriov-pool")
	vlans := map[string]int{"a": 1001, "b": 1001, "c": 1002, "d": 1002}
	ips := map[string]string{"a": "10.77.0.1", "b": "10.77.0.2", "c": "10.77.0.3", "d": "10.77.0.4"}
	for _, vlan := range []int{1001, 1002} {
		e.vlanTemplate(fmt.Sprintf("sriov-claim-%d", vlan), "sriov-pool.networkdriver.cilium.io", vlan)
	}
	for pod, vlan := range vlans {
		e.pod(pod, e.node.Name(), fmt.Sprintf("sriov-claim-%d", vlan))
	}
	e.waitRunning("a", "b", "c", "d")
	for pod, ip := range ips {
		e.addAddress(pod, ip)
	}
	e.waitReachable("a", ips["b"])
	e.waitReachable("b", ips["a"])
	e.waitReachable("c", ips["d"])
	e.requireUnreachable("a", ips["c"])
	e.requireUnreachable("d", ips["b"])

	for pod, vlan := range vlans {
		require.Equal(e, vlan, e.vlanOf(n, e.vfOf(pod, offered)), "VLAN of pod %s in the PF's table", pod)
		rows := e.allocationsOf(pod)
		require.Equal(e, map[string]any{"podIfName": "sriov0", "vlan": float64(vlan)}, rows[0].Config)
		require.Equal(e, "sriov-pool", rows[0].Pool)
		mac := attribute(offered[rows[0].DeviceName], "mac")
		require.Equal(e, mac, e.mustInPod(pod, "cat /sys/class/net/sriov0/address"))
		e.eventually("claim of pod "+pod, func() string { return e.claimStatusProblem(pod, rows[0].DeviceName, mac) })
	}

	e.deletePods("a", "b", "c", "d")
	e.waitNoAllocations(n)
	e.eventually("VFs", func() string { return cmp.Diff(before, e.hostState(n)) })
}

// claimStatusProblem returns an empty string if the status of the pod's claim describes the device correctly. Otherwise
// it describes the problem.
func (e *T) claimStatusProblem(pod, device, mac string) string {
	status := e.claimOf(pod).Status.Devices
	if len(status) != 1 {
		return fmt.Sprintf("status of %d devices, want 1", len(status))
	}
	d := status[0]
	switch {
	case d.Driver != driverName || d.Pool != e.node.Name()+"/sriov-pool" || d.Device != device:
		return fmt.Sprintf("describes driver %s, pool %s, device %s", d.Driver, d.Pool, d.Device)
	case !meta.IsStatusConditionTrue(d.Conditions, "Ready"):
		return fmt.Sprintf("is not ready: %+v", d.Conditions)
	case d.NetworkData == nil || d.NetworkData.InterfaceName != "sriov0" || d.NetworkData.HardwareAddress != mac:
		return fmt.Sprintf("has network data %+v, want sriov0 and %s", d.NetworkData, mac)
	}
	return ""
}

// TestTwoNodes checks that identical nodes can publish the same pool and device names, and that pods can use devices
// with the same name on both nodes at once. Pods reach each other across nodes within a VLAN, but not across VLANs.
// Their frames carry the VLAN tag on the switch.
func TestTwoNodes(t *testing.T) {
	e := startOnAllNodes(t)
	e.ensureVFs()
	e.checkRestoredAtEnd()
	for _, n := range e.Nodes() {
		e.configure(n.Name(), sriovPools(vfPool("blue", 0), vfPool("red", 1), vfPool("spare", 2, 3)))
		e.waitDevices(n.Name(), "spare", 2)
	}
	for _, pool := range []string{"blue", "red"} {
		// Each node has one device in the pool, so the scheduler must use both, although they have the same name.
		one, two := devices(e.waitDevices("node1", pool, 1)), devices(e.waitDevices("node2", pool, 1))
		for name := range one {
			require.Contains(e, two, name)
		}
		e.class(pool, pool)
	}
	e.vlanTemplate("blue", "blue", 1001)
	e.vlanTemplate("red", "red", 1002)
	capture, err := e.CaptureUplinks()
	require.NoError(e, err)
	defer capture.Close()

	e.testNdev()
	vlans := map[string]int{"blue1": 1001, "blue2": 1001, "red1": 1002, "red2": 1002}
	ips := map[string]string{"blue1": "10.78.0.1", "blue2": "10.78.0.2", "red1": "10.78.0.3", "red2": "10.78.0.4"}
	for _, pod := range []string{"blue2", "red1", "red2"} {
		e.pod(pod, "", pod[:len(pod)-1])
	}
	e.waitRunning("blue1", "blue2", "red1", "red2")
	macs := map[string]string{}
	for pod, ip := range ips {
		macs[e.mustInPod(pod, "cat /sys/class/net/sriov0/address")] = pod
		e.addAddress(pod, ip)
	}
	require.Len(e, macs, 4)
	require.NotEqual(e, e.podNode("blue1").Name(), e.podNode("blue2").Name())
	require.NotEqual(e, e.podNode("red1").Name(), e.podNode("red2").Name())
	require.Equal(e, e.allocationsOf("blue1")[0].DeviceName, e.allocationsOf("blue2")[0].DeviceName)

	e.waitReachable("blue1", ips["blue2"])
	e.waitReachable("blue2", ips["blue1"])
	e.waitReachable("red1", ips["red2"])
	e.requireUnreachable("blue1", ips["red1"])
	e.requireUnreachable("blue1", ips["red2"])
	e.requireUnreachable("red2", ips["blue1"])

	// The capture must contain pings from every pod, and no pod's frame may lack its VLAN tag.
	const ipv4 = 0x0800
	for mac, pod := range macs {
		ctx, cancel := context.WithTimeout(e.ctx, patience)
		defer cancel()
		_, err := capture.WaitFor(ctx, func(f lab.Frame) bool {
			return f.Src.String() == mac && f.EtherType == ipv4 && f.FromNode && f.Node == e.podNode(pod).Name()
		})
		require.NoError(e, err, "the capture has no ping from pod %s", pod)
	}
	for _, f := range capture.Frames() {
		if pod, ok := macs[f.Src.String()]; ok {
			require.True(e, f.Tagged && f.VLAN == vlans[pod], "frame of pod %s: %s", pod,
				fmt.Sprintf("tagged %t, VLAN %d, type %#x", f.Tagged, f.VLAN, f.EtherType))
		}
	}
}

// TestResize changes four VFs to six while a pod holds one of them. Two pods on the second PF, which a selector
// configures, lose no ping in the meantime.
func TestResize(t *testing.T) {
	e := reserveNode(t)
	n := e.node
	e.removeVFs(n)
	const second, altName = "/sys/class/net/" + lab.Uplink2, "the-pf-that-is-resized"
	e.onNode(n, "ip link property add dev "+lab.Uplink+" altname "+altName)
	e.atEnd(func() {
		e.cleanUp()
		e.onNode(n, fmt.Sprintf("echo 0 > %s; echo 0 > %s/device/sriov_numvfs; ip link set %s mtu 1500; "+
			"ip link property del dev %s altname %s", numVFs, second, lab.Uplink2, lab.Uplink, altName))
	})
	secondAddr := e.onNode(n, "basename $(readlink "+second+"/device) | cut -d: -f2-")
	spec := sriovSpec()
	spec.Pools[0].Filter.PfNames = []string{altName + "#0-5"}
	spec.Pools = append(spec.Pools, v2alpha1.CiliumNetworkDriverDevicePoolConfig{
		PoolName: "second", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{PfPciAddrs: []string{secondAddr}},
	})
	sriov := spec.DeviceManagerConfigs.SRIOV
	sriov.Ifaces[0].IfName = altName
	sriov.PFSelectors = []v2alpha1.SRIOVPFSelector{
		{VendorIDs: []string{"8086"}, Drivers: []string{"igb"}, VfCount: 2, MTU: 2000},
	}
	e.configure(n.Name(), spec)
	e.waitDevices(n.Name(), "sriov-pool", vfCount)
	e.waitDevices(n.Name(), "second", 2)
	require.Equal(e, "2000", e.onNode(n, "cat "+second+"/mtu"))

	for _, pool := range []string{"sriov-pool", "second"} {
		e.class(pool, pool)
		e.vlanTemplate(pool, pool, 1001)
	}
	const peerAddress = "10.77.9.2"
	e.pod("holder", n.Name(), "sriov-pool")
	e.pod("peer", n.Name(), "second")
	e.scriptPod("pinger", n.Name(), "second", "until [ -e /tmp/start ]; do sleep 1; done; "+
		"ping -i 0.2 "+peerAddress+" >/tmp/log")
	e.waitRunning("holder", "peer", "pinger")
	e.addAddress("pinger", "10.77.9.1")
	e.addAddress("peer", peerAddress)
	e.waitReachable("pinger", peerAddress)
	e.mustInPod("pinger", "touch /tmp/start; until grep -qs seq= /tmp/log; do sleep 1; done")

	sriov.Ifaces[0].VfCount = 6
	sriov.Ifaces[0].Resize = v2alpha1.ResizeWhenFree
	e.configure(n.Name(), spec)
	e.waitPFState(n, v2alpha1.PFWaiting, vfCount)
	e.waitDevices(n.Name(), "sriov-pool", 1)
	require.Empty(e, e.interfaceProblem("holder", "sriov0"))

	e.deletePods("holder")
	e.waitPFState(n, v2alpha1.PFConfigured, 6)
	e.waitDevices(n.Name(), "sriov-pool", 6)
	e.pod("next", n.Name(), "sriov-pool")
	e.waitRunning("next")

	// The replies are numbered from 0. Two more of them show that the ping outlasted the resize.
	var replies, last int
	_, err := fmt.Sscan(e.mustInPod("pinger", `n=$(grep -c seq= /tmp/log)
until [ $(grep -c seq= /tmp/log) -gt $((n+1)) ]; do sleep 1; done
sed -n 's/.*seq=\([0-9]*\).*/\1/p' /tmp/log | sort -nu >/tmp/seen; wc -l </tmp/seen; tail -n 1 /tmp/seen`), &replies, &last)
	require.NoError(e, err)
	e.Logf("the second PF carried %d of %d pings", replies, last+1)
	require.Equal(e, last+1, replies)
	e.deletePods("next", "peer", "pinger")
	e.waitNoAllocations(n)
}

// waitPFState waits until the node's first PF is in the state with the number of VFs, and the node is not Degraded.
func (e *T) waitPFState(n *lab.Node, state v2alpha1.PFState, vfs int32) {
	e.Helper()
	e.eventually("PFs of "+n.Name(), func() string {
		status := e.configStatus(n.Name())
		if !meta.IsStatusConditionFalse(status.Conditions, v2alpha1.ConditionDegraded) ||
			!slices.ContainsFunc(status.PFs, func(pf v2alpha1.PFStatus) bool {
				return pf.Name == lab.Uplink && pf.State == state && pf.VFs == vfs
			}) {
			return fmt.Sprintf("%+v %+v", status.PFs, status.Conditions)
		}
		e.Logf("PFs: %+v", status.PFs)
		return ""
	})
}
