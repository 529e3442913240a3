// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// publishVFsForVFIO publishes the node's VFs, and creates the template "userspace" for a VF on vfio-pci in VLAN 1001.
func (e *T) publishVFsForVFIO() {
	e.Helper()
	e.configure(e.node.Name(), sriovSpec())
	e.waitDevices(e.node.Name(), "sriov-pool", vfCount)
	e.waitVFNames(e.node)
	e.class("vf", "sriov-pool")
	e.vfioTemplate("userspace", "vf", 1001)
}

// startWithoutVFs is start on a PF without VFs, so the final check does not compare their MAC addresses.
func startWithoutVFs(t *testing.T) *T {
	t.Helper()
	e := reserveNode(t)
	e.removeVFs(e.node)
	e.checkRestoredAtEnd()
	return e
}

// iommuGroupFile returns the device file of the IOMMU group of the pod's VF.
func (e *T) iommuGroupFile(pod string) string {
	e.Helper()
	addr := pciAddr(e.claimOf(pod).Status.Allocation.Devices.Results[0].Device)
	return "/dev/vfio/" + e.onNode(e.node, "basename $(readlink /sys/bus/pci/devices/"+addr+"/iommu_group)")
}

// opensGroup gives the pod's container the runtime's default capabilities. The container prints each IOMMU group that
// it can open, and then runs a script.
func opensGroup(script string) func(*corev1.Pod) {
	return func(pod *corev1.Pod) {
		pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
		c := &pod.Spec.Containers[0]
		c.SecurityContext = nil
		c.Command = []string{"sh", "-c", `(for g in /dev/vfio/[0-9]*; do true < $g && echo opened $g; done; ` + script +
			`) > /tmp/part 2>&1; mv /tmp/part /tmp/output; exec sleep 1000000`}
	}
}

// TestForeignGroup checks that root in a container can create a device file for the IOMMU group of another pod's VF,
// but cannot open it. A container that does not list its pod's claim gets no VFIO device file.
func TestForeignGroup(t *testing.T) {
	e := startSRIOV(t)
	e.publishVFsForVFIO()
	e.customPod("victim", e.node.Name(), "userspace", func(pod *corev1.Pod) {
		opensGroup("ls /dev/vfio")(pod)
		pod.Spec.Containers[0].Resources.Claims = nil
	})
	e.waitRunning("victim")
	require.Contains(e, e.waitForFile("victim", "/tmp/output"), "/dev/vfio: No such file")
	numbers := e.onNode(e.node, "stat -c '%Hr %Lr' "+e.iommuGroupFile("victim"))
	e.customPod("thief", e.node.Name(), "userspace", opensGroup("mknod /dev/stolen c "+numbers+" && true < /dev/stolen"))
	e.waitRunning("thief")
	require.Regexp(e, "^opened "+e.iommuGroupFile("thief")+"\n.*cannot open /dev/stolen: Operation not permitted$", e.waitForFile("thief", "/tmp/output"))
}

// TestVFIOReboot reboots a node. The pod must get its VF again, on vfio-pci and in its VLAN, and the VF must be
// released afterwards.
func TestVFIOReboot(t *testing.T) {
	e := startWithoutVFs(t)
	n := e.node
	e.publishVFsForVFIO()
	e.customPod("userspace", n.Name(), "userspace", opensGroup("cat /proc/sys/kernel/random/boot_id"))
	e.waitRunning("userspace")
	vf := e.vfOf("userspace", devices(e.slices(n.Name())))

	require.NoError(e, n.Reboot(e.ctx))
	e.startAgent(n)
	boot, err := n.BootID(e.ctx)
	require.NoError(e, err)
	said := e.waitForFile("userspace", "/tmp/output")
	require.Equal(e, fmt.Sprintf("opened %s\n%s", e.iommuGroupFile("userspace"), boot), said)
	require.Equal(e, 1001, e.vlanOf(n, vf))
	e.deletePods("userspace")
	e.waitNoAllocations(n)
	require.Empty(e, e.bindingProblem(n, "igbvf"))
	require.True(e, e.vfsHaveDefaults(n), "%+v", e.hostState(n))
}

// TestDriverUnloaded unloads a VF's original kernel driver while the VF is on vfio-pci. The agent cannot release
// the VF, and the Degraded condition names the fix. The VF is restored once the module is loaded again.
func TestDriverUnloaded(t *testing.T) {
	e := startWithoutVFs(t)
	n := e.node
	e.publishVFsForVFIO()
	before := e.hostState(n)
	e.pod("userspace", n.Name(), "userspace")
	e.waitRunning("userspace")
	vf := e.vfOf("userspace", devices(e.slices(n.Name())))
	e.atEnd(func() { e.onNode(n, "modprobe igbvf") })
	e.onNode(n, "rmmod igbvf")
	e.deletePods("userspace")
	e.waitDegraded(n.Name(), "modprobe igbvf")

	e.onNode(n, "modprobe igbvf")
	e.waitNoAllocations(n)
	e.waitDevices(n.Name(), "sriov-pool", vfCount)
	require.Empty(e, e.bindingProblem(n, "igbvf"))
	after := e.hostState(n)
	require.Equal(e, before.Links[vfName(vf)], after.Links[vfName(vf)])
	require.Equal(e, before.VFs[vf], after.VFs[vf])
}

// TestWithoutACS boots a node whose PCIe root port has no ACS, so the PF shares an IOMMU group with its VFs. The
// agent must refuse vfio-pci and leave the VFs unchanged. It must also refuse the node's own NIC and its second port.
func TestWithoutACS(t *testing.T) {
	e := reserveNode(t)
	n := e.node
	boot := func(withoutACS bool) {
		e.onNode(n, "sync")
		require.NoError(e, n.PowerOff())
		n.WithoutACS(withoutACS)
		require.NoError(e, n.PowerOn(e.ctx))
		require.NoError(e, e.StartAgent(e.ctx, n))
	}
	e.atEnd(func() { boot(false) })
	boot(true)
	e.ensureVFs()
	e.checkRestoredAtEnd()
	e.publishVFsForVFIO()
	before := e.hostState(n)
	e.pod("userspace", n.Name(), "userspace")
	e.waitForEvent("userspace", "its IOMMU group", e.pciAddrOf(n, lab.Uplink)+" (igb)", "a slot whose root port has ACS")
	require.Empty(e, e.bindingProblem(n, "igbvf"))
	require.Equal(e, before, e.hostState(n))

	e.deletePods("userspace")
	e.configure(n.Name(), vfioNICs(map[string]deviceFilter{"all": {}}))
	e.waitSkipped(n, "0000-00-01-0", "is part of the node's own network")
	e.waitSkipped(n, "0000-00-01-1", "its IOMMU group", "also has 0000:00:01.0 (virtio-pci)")
}
