// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// offerVFIO has the node offer its VFs, with the template "program" for one on vfio-pci in VLAN 1001.
func (e *T) offerVFIO() {
	e.Helper()
	e.configure(e.node.Name(), sriovSpec())
	e.waitDevices(e.node.Name(), "sriov-pool", vfCount)
	e.waitVFNames(e.node)
	e.class("vf", "sriov-pool")
	e.vfioTemplate("program", "vf", 1001)
}

// startWithoutVFs is start for a test after which VFs have other addresses than before.
func startWithoutVFs(t *testing.T) *T {
	t.Helper()
	e := take(t)
	e.removeVFs(e.node)
	e.guard()
	return e
}

// groupOf returns the device node of the IOMMU group of the pod's VF.
func (e *T) groupOf(pod string) string {
	e.Helper()
	addr := pciAddr(e.claimOf(pod).Status.Allocation.Devices.Results[0].Device)
	return "/dev/vfio/" + e.onNode(e.node, "basename $(readlink /sys/bus/pci/devices/"+addr+"/iommu_group)")
}

// opensGroup has the pod's container, which has the runtime's usual capabilities, say whether it can open its group, and then run a script.
func opensGroup(script string) func(*corev1.Pod) {
	return func(pod *corev1.Pod) {
		pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
		c := &pod.Spec.Containers[0]
		c.SecurityContext = nil
		c.Command = []string{"sh", "-c", `(for g in /dev/vfio/[0-9]*; do true < $g && echo opened $g; done; ` + script +
			`) > /tmp/part 2>&1; mv /tmp/part /tmp/said; exec sleep 1000000`}
	}
}

// TestForeignGroup: root in a container can make a node for the IOMMU group of another pod's VF, and cannot open it. A container that does
// not list its pod's claim has no node at all.
func TestForeignGroup(t *testing.T) {
	e := startSRIOV(t)
	e.offerVFIO()
	e.changedPod("victim", e.node.Name(), "program", func(pod *corev1.Pod) {
		opensGroup("ls /dev/vfio")(pod)
		pod.Spec.Containers[0].Resources.Claims = nil
	})
	e.running("victim")
	require.Contains(e, e.written("victim", "/tmp/said"), "/dev/vfio: No such file")
	numbers := e.onNode(e.node, "stat -c '%Hr %Lr' "+e.groupOf("victim"))
	e.changedPod("thief", e.node.Name(), "program", opensGroup("mknod /dev/stolen c "+numbers+" && true < /dev/stolen"))
	e.running("thief")
	require.Regexp(e, "^opened "+e.groupOf("thief")+"\n.*cannot open /dev/stolen: Operation not permitted$", e.written("thief", "/tmp/said"))
}

// TestLongVFIOReboot: after a reboot of its node a pod has its VF on vfio-pci again, in its VLAN, and then gives it back.
func TestLongVFIOReboot(t *testing.T) {
	e := startWithoutVFs(t)
	n := e.node
	e.offerVFIO()
	e.changedPod("program", n.Name(), "program", opensGroup("cat /proc/sys/kernel/random/boot_id"))
	e.running("program")
	vf := e.vfOf("program", devices(e.slices(n.Name())))

	require.NoError(e, n.Reboot(e.ctx))
	e.startAgent(n)
	boot, err := n.BootID(e.ctx)
	require.NoError(e, err)
	said := e.written("program", "/tmp/said")
	require.Equal(e, fmt.Sprintf("opened %s\n%s", e.groupOf("program"), boot), said)
	require.Equal(e, 1001, e.vlanOf(n, vf))
	e.deletePods("program")
	e.noAllocations(n)
	require.Empty(e, e.notOn(n, "igbvf"))
	require.True(e, e.vfsInOrder(n), "%+v", e.hostState(n))
}

// TestLongDriverUnloaded: a VF whose first driver was unloaded while a program had it cannot be given back, and the node says what to do.
// When that is done it is as it was.
func TestLongDriverUnloaded(t *testing.T) {
	e := startWithoutVFs(t)
	n := e.node
	e.offerVFIO()
	before := e.hostState(n)
	e.pod("program", n.Name(), "program")
	e.running("program")
	vf := e.vfOf("program", devices(e.slices(n.Name())))
	e.atEnd(func() { e.onNode(n, "modprobe igbvf") })
	e.onNode(n, "rmmod igbvf")
	e.deletePods("program")
	e.degraded(n.Name(), "modprobe igbvf")

	e.onNode(n, "modprobe igbvf")
	e.noAllocations(n)
	e.waitDevices(n.Name(), "sriov-pool", vfCount)
	require.Empty(e, e.notOn(n, "igbvf"))
	after := e.hostState(n)
	require.Equal(e, before.Links[vfName(vf)], after.Links[vfName(vf)])
	require.Equal(e, before.VFs[vf], after.VFs[vf])
}

// TestLongWithoutACS: below a root port without ACS the PF is in the IOMMU group of its VFs. No program gets one, and nothing is touched.
func TestLongWithoutACS(t *testing.T) {
	e := take(t)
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
	e.guard()
	e.offerVFIO()
	before := e.hostState(n)
	e.pod("program", n.Name(), "program")
	e.eventSays("program", "its IOMMU group", e.pciAddrOf(n, lab.Uplink)+" (igb)", "a slot whose root port has ACS")
	require.Empty(e, e.notOn(n, "igbvf"))
	require.Equal(e, before, e.hostState(n))
}
