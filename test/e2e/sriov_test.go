// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/test/lab"
)

// TestSRIOV runs the manual's SR-IOV example on a PF without VFs. The agent creates the VFs. Pods in the same VLAN
// reach each other, and pods in different VLANs do not. Afterwards every VF is restored.
func TestSRIOV(t *testing.T) {
	e := reserveNode(t)
	n := e.node
	e.removeVFs(n)
	e.checkRestoredAtEnd()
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
