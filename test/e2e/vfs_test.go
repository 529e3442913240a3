// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// vfCount is how many VFs the PF of each node has in these tests.
const vfCount = 4

const numVFs = "/sys/class/net/" + lab.Uplink + "/device/sriov_numvfs"

// startSRIOV is start on a node whose PF already has VFs, so the final check covers the VFs too.
func startSRIOV(t *testing.T) *T {
	t.Helper()
	e := reserveNode(t)
	e.ensureVFs()
	e.checkRestoredAtEnd()
	return e
}

// ensureVFs makes sure that the PF of each of the test's nodes has VFs, so that no test depends on an earlier one. It
// recreates VFs that a failed test left modified.
func (e *T) ensureVFs() {
	e.Helper()
	for _, n := range e.nodes {
		if e.vfsHaveDefaults(n) {
			continue
		}
		e.removeVFs(n)
		e.onNode(n, fmt.Sprintf("ip link set %s up && echo %d > %s", lab.Uplink, vfCount, numVFs))
		e.waitVFNames(n)
	}
}

// vfsHaveDefaults reports whether the node has all its VFs, with the kernel's default settings.
func (e *T) vfsHaveDefaults(n *lab.Node) bool {
	e.Helper()
	state := e.hostState(n)
	for vf := range vfCount {
		link, ok := state.Links[vfName(vf)]
		if !ok || link.Up || link.MTU != 1500 || len(link.AltNames) > 0 {
			return false
		}
	}
	return len(state.VFs) == vfCount && !slices.ContainsFunc(state.VFs, func(vf hostVF) bool { return vf.VLAN != 0 })
}

// removeVFs removes the VFs of all PFs of a node.
func (e *T) removeVFs(n *lab.Node) {
	e.Helper()
	e.onNode(n, "for count in /sys/class/net/*/device/sriov_numvfs; do echo 0 > $count; done")
}

// waitVFNames waits until each VF has an interface with the name that udev gives it.
func (e *T) waitVFNames(n *lab.Node) {
	e.Helper()
	e.waitForText(func() string { return e.onNode(n, "ls /sys/class/net") }, vfName(0), vfName(1), vfName(2), vfName(3))
}

// vfName is the name of a VF's interface on the host.
func vfName(vf int) string { return fmt.Sprintf("%sv%d", lab.Uplink, vf) }

// atEnd runs undo when the test finishes, whether it passed or failed, and before the nodes are checked.
func (e *T) atEnd(undo func()) {
	e.Cleanup(func() {
		// A wait must fail first, because it says what is missing.
		ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
		defer cancel()
		e.ctx = ctx
		undo()
	})
}

// stopAtEnd stops a server when the test finishes, and prints its log.
func (e *T) stopAtEnd(server *lab.Server) {
	e.Cleanup(func() {
		e.Log(server.Log())
		require.NoError(e, server.Stop())
	})
}

// bindVF binds a VF to a kernel driver, or unbinds it if driver is empty.
func (e *T) bindVF(n *lab.Node, addr, driver string) {
	e.Helper()
	script := fmt.Sprintf("cd /sys/bus/pci/devices/%s; [ \"$(basename \"$(readlink driver)\")\" != '%s' ] || exit 0; [ ! -e driver ] || echo %s > driver/unbind", addr, driver, addr)
	if driver != "" {
		script += fmt.Sprintf("; echo %s > driver_override && echo %s > /sys/bus/pci/drivers_probe && echo > driver_override && [ -e driver ]", driver, addr)
	}
	e.onNode(n, "set -e; "+script)
}

// setMAC sets the MAC address of a VF's interface. Tests use it after a driver rebind, which generates a random
// address unless an earlier pod has left one fixed on the PF.
func (e *T) setMAC(n *lab.Node, vf int, mac string) {
	e.Helper()
	e.onNode(n, fmt.Sprintf(`[ "$(cat /sys/class/net/%[1]s/address)" = %[2]s ] ||
		{ ip link set %[3]s vf %[4]d mac 00:00:00:00:00:00 && ip link set %[1]s address %[2]s; }`,
		vfName(vf), mac, lab.Uplink, vf))
}

// sriovSpec is the manual's SR-IOV example: all VFs of the PF in one pool.
func sriovSpec() v2alpha1.CiliumNetworkDriverNodeConfigSpec {
	return sriovPools(v2alpha1.CiliumNetworkDriverDevicePoolConfig{
		PoolName: "sriov-pool",
		Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{
			DeviceManagers: []string{"sr-iov"}, PfNames: []string{lab.Uplink},
		},
	})
}

// sriovPools publishes the PF's VFs in the given pools.
func sriovPools(pools ...v2alpha1.CiliumNetworkDriverDevicePoolConfig) v2alpha1.CiliumNetworkDriverNodeConfigSpec {
	return v2alpha1.CiliumNetworkDriverNodeConfigSpec{
		DeviceManagerConfigs: &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{
			SRIOV: &v2alpha1.SRIOVDeviceManagerConfig{
				Enabled: true, Ifaces: []v2alpha1.SRIOVDeviceConfig{{IfName: lab.Uplink, VfCount: vfCount}},
			},
		},
		Pools: pools,
	}
}

// vfPool is a pool of the VFs with these numbers.
func vfPool(name string, vfs ...int) v2alpha1.CiliumNetworkDriverDevicePoolConfig {
	filter := &v2alpha1.CiliumNetworkDriverDeviceFilter{}
	for _, vf := range vfs {
		filter.IfNames = append(filter.IfNames, vfName(vf))
	}
	return v2alpha1.CiliumNetworkDriverDevicePoolConfig{PoolName: name, Filter: filter}
}

// vlanTemplate creates a claim template for one device of a class, in a VLAN and with the interface name sriov0.
func (e *T) vlanTemplate(name, class string, vlan int) {
	e.Helper()
	e.template(name, e.one(class),
		config(fmt.Sprintf(`{"vlan": %d, "podIfName": "sriov0"}`, vlan), "net"))
}

// devices returns the devices in the ResourceSlices, by name.
func devices(slices []resourceapi.ResourceSlice) map[string]resourceapi.Device {
	found := map[string]resourceapi.Device{}
	for _, s := range slices {
		for _, d := range s.Spec.Devices {
			found[d.Name] = d
		}
	}
	return found
}

// attribute returns a device's attribute as text, or an empty string if the device does not have it.
func attribute(d resourceapi.Device, name resourceapi.QualifiedName) string {
	a, ok := d.Attributes[name]
	switch {
	case !ok:
		return ""
	case a.StringValue != nil:
		return *a.StringValue
	case a.IntValue != nil:
		return fmt.Sprint(*a.IntValue)
	}
	return fmt.Sprintf("%+v", a)
}

// pciAddr is the PCI address in a device's name.
func pciAddr(device string) string {
	parts := strings.Split(device, "-")
	return strings.Join(parts[:3], ":") + "." + parts[3]
}

// allocationsOf returns the pod's rows in the allocation table.
func (e *T) allocationsOf(pod string) []allocation {
	e.Helper()
	object := e.getPod(pod)
	return slices.DeleteFunc(e.allocations(e.Node(object.Spec.NodeName)), func(a allocation) bool {
		return a.PodUID != string(object.UID)
	})
}

// claimOf returns the pod's only claim.
func (e *T) claimOf(pod string) *resourceapi.ResourceClaim {
	e.Helper()
	object := e.getPod(pod)
	require.Len(e, object.Status.ResourceClaimStatuses, 1)
	claim, err := e.Client.ResourceV1().ResourceClaims(e.ns).Get(e.ctx, *object.Status.ResourceClaimStatuses[0].ResourceClaimName, metav1.GetOptions{})
	require.NoError(e, err)
	return claim
}

// waitForNetworkData returns a single-device claim once its status has network data. A pod can start before the agent
// has written that status.
func (e *T) waitForNetworkData(name string) (claim *resourceapi.ResourceClaim) {
	e.Helper()
	e.eventually("status of claim "+name, func() string {
		var err error
		claim, err = e.Client.ResourceV1().ResourceClaims(e.ns).Get(e.ctx, name, metav1.GetOptions{})
		require.NoError(e, err)
		s := claim.Status.Devices
		return problemIf(len(s) != 1 || s[0].NetworkData == nil, fmt.Sprintf("%+v", s))
	})
	return claim
}

// vfOf returns the number of the VF that the pod has.
func (e *T) vfOf(pod string, offered map[string]resourceapi.Device) int {
	e.Helper()
	rows := e.allocationsOf(pod)
	require.Len(e, rows, 1)
	device, ok := offered[rows[0].DeviceName]
	require.True(e, ok, "device %s of pod %s must be published", rows[0].DeviceName, pod)
	id := device.Attributes["vfID"].IntValue
	require.NotNil(e, id)
	return int(*id)
}

// vlanOf returns the VLAN that the node's first PF has for a VF.
func (e *T) vlanOf(n *lab.Node, vf int) int {
	e.Helper()
	for _, row := range e.hostState(n).VFs {
		if row.PF == lab.Uplink && row.VF == vf {
			return row.VLAN
		}
	}
	e.Fatalf("PF of %s has no VF %d", n.Name(), vf)
	return 0
}

// addAddress adds an address to the pod's interface sriov0.
func (e *T) addAddress(pod, ip string) {
	e.Helper()
	e.mustInPod(pod, "ip addr add "+ip+"/24 dev sriov0")
}

// waitReachable waits until the pod gets a ping reply from the address.
func (e *T) waitReachable(pod, ip string) {
	e.Helper()
	e.waitInPod(pod, "ping -c 1 -W 2 "+ip)
}

// requireUnreachable checks that the pod gets no ping reply from the address. The check is meaningful only after both
// pods have been shown to reach other pods.
func (e *T) requireUnreachable(pod, ip string) {
	e.Helper()
	out, ok := e.inPod(pod, "ping -c 3 -W 2 "+ip)
	require.False(e, ok, "pod %s reaches %s: %s", pod, ip, out)
	require.Contains(e, out, "100% packet loss")
}

// deviceNameOf is the name of the device with a PCI address.
func deviceNameOf(addr string) string { return strings.NewReplacer(":", "-", ".", "-").Replace(addr) }

// publishVFs publishes pools of VFs on the test's node, and creates a class with the name of each.
func (e *T) publishVFs(pools ...v2alpha1.CiliumNetworkDriverDevicePoolConfig) {
	e.Helper()
	e.configure(e.node.Name(), sriovPools(pools...))
	for _, pool := range pools {
		e.waitDevices(e.node.Name(), pool.PoolName, len(pool.Filter.IfNames))
		e.class(pool.PoolName, pool.PoolName)
	}
}
