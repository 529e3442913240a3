// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/test/lab"
)

// TestAllocateOnly checks a pool in AllocateOnly mode. The CNI plugin moves the claim's VF into the pod and back;
// containerd passes it the VF's PCI address, as Multus would. The driver reports the attachment, also after a restart,
// and does not let the pod run without the VF.
func TestAllocateOnly(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.installHostDevice(n)
	vf := vfName(0)
	address := "10.1.4.130/25"
	e.onNode(n, fmt.Sprintf("ip link set %s up && ip address add %s dev %[1]s", vf, address))
	e.atEnd(func() { e.onNode(n, fmt.Sprintf("ip -4 address flush dev %s; ip link set %[1]s down", vf)) })
	pool := vfPool("cni", 0)
	pool.Mode = v2alpha1.ModeAllocateOnly
	e.configure(n.Name(), sriovPools(pool))
	e.waitDevices(n.Name(), "cni", 1)
	e.class("cni", "cni")
	e.template("cni", []resourceapi.DeviceRequest{e.request("vf", "cni")})

	found := e.hostState(n).VFs
	e.pod("fabric", n.Name(), "cni")
	e.waitForEvent("fabric", "no CNI plugin has brought the device into the pod")
	require.Contains(e, e.links(n.Name()), vf, "the VF must still be on the host")

	pciAddr := e.pciAddrOf(n, vf)
	e.useNICAsPodNetwork(n, pciAddr, 1, 19)
	e.waitRunning("fabric") // The pod starts in its next sandbox.
	require.Contains(e, e.mustInPod("fabric", "ip -4 addr show dev eth0"), address)
	owner := "cat " + path.Join(string(nicowner.Default), "pci-"+pciAddr+".json")
	require.Contains(e, e.onNode(n, owner), hostDevice)

	told := func() string {
		rows := e.allocationsOf("fabric")
		if len(rows) != 1 || rows[0].Attachment == nil || rows[0].Attachment.IfName != "eth0" || rows[0].Error != "" {
			return fmt.Sprintf("%+v", rows)
		}
		devices := e.claimOf("fabric").Status.Devices
		if len(devices) != 1 || devices[0].NetworkData == nil || !slices.Contains(devices[0].NetworkData.IPs, address) {
			return fmt.Sprintf("%+v", devices)
		}
		return ""
	}
	e.eventually("claim of pod fabric", told)
	e.stopAgent(n)
	e.startAgent(n)
	e.eventually("claim of pod fabric, after a restart of the agent", told)
	require.Contains(e, e.onNode(n, owner), hostDevice)
	require.Contains(e, e.mustInPod("fabric", "ip -4 addr show dev eth0"), address)
	pod := e.getPod("fabric")
	require.Equal(e, corev1.PodRunning, pod.Status.Phase)

	// Simulate a plugin, such as sriov-cni, that exits before it has restored the VF settings on the PF.
	e.onNode(n, fmt.Sprintf("ip link set %s vf 0 vlan 5 spoofchk off", lab.Uplink))
	e.deletePods("fabric")
	e.waitNoAllocations(n)
	up, addrs := e.hostAddresses(n, vf)
	require.True(e, up)
	require.Equal(e, []string{address}, addrs, "the plugin must restore the address before the driver releases the VF")
	require.Equal(e, found, e.hostState(n).VFs, "the driver must restore the VF settings")

	// Not every CNI plugin removes a link that a pod has hidden on the VF, so the pool must explicitly allow NET_ADMIN.
	e.customPod("hostile", n.Name(), "cni", withNetAdmin)
	e.waitForEvent("hostile", "container app has NET_ADMIN", "podCapabilities: NetAdmin")
	e.deletePods("hostile")
	pool.PodCapabilities = v2alpha1.CapabilitiesNetAdmin
	e.configure(n.Name(), sriovPools(pool))

	// The driver removes the hidden link by a driver rebind. The new interface keeps the settings that the plugin
	// restored.
	e.customPod("hostile", n.Name(), "cni", withNetAdmin)
	e.waitRunning("hostile")
	kept := e.hideLink(n, "hostile", "eth0")
	e.deletePods("hostile")
	e.waitNoAllocations(n)
	require.False(e, kept(), "the pod's hidden link still exists on the VF")
	up, addrs = e.hostAddresses(n, vf)
	require.True(e, up)
	require.Equal(e, []string{address}, addrs)
}
