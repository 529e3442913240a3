// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// TestRDMA checks that an unprivileged, non-root pod can open its VF's RDMA device (Soft-RoCE here), and sees the
// device files of no other RDMA device. A pod that does not request RDMA gets none. The RDMA device is restored on the
// node afterwards, even if the agent was killed in between.
func TestRDMA(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	require.NoError(e, e.ImportRDMA(e.ctx))
	// Until it is killed below, the agent sees only the parts of sysfs that the chart mounts.
	e.onNode(n, "mkdir -p /tmp/sys/bus /tmp/sys/class; for part in devices bus/pci class/net; do ln -sfn /sys/$part /tmp/sys/$part; done")
	require.NoError(e, e.RestartAgent(e.ctx, n, "--sysfs-path=/tmp/sys"))
	e.configure(n.Name(), sriovPools(vfPool("first", 0), vfPool("second", 1)))
	e.waitDevices(n.Name(), "first", 1)
	e.waitDevices(n.Name(), "second", 1)
	before := e.hostState(n)
	e.atEnd(func() {
		e.onNode(n, "for d in rxe0 rxe1; do rdma link delete $d || true; done; modprobe -r rdma_rxe rdma_ucm ib_umad || true")
	})
	ifNames := map[string]string{"rxe0": attribute(deviceOf(e, n.Name(), 0), "kernelIfName"), "rxe1": attribute(deviceOf(e, n.Name(), 1), "kernelIfName")}
	e.onNode(n, "modprobe -a rdma_rxe rdma_ucm ib_umad")
	for _, name := range []string{"rxe0", "rxe1"} {
		e.onNode(n, fmt.Sprintf("rdma link add %s type rxe netdev %s", name, ifNames[name]))
	}
	home := func() string {
		for name, ifName := range ifNames {
			if is := strings.TrimSpace(e.onNode(n, "cat /sys/class/infiniband/"+name+"/parent || true")); is != ifName {
				return fmt.Sprintf("the parent of %s is %q, want %s", name, is, ifName)
			}
		}
		return ""
	}
	require.Empty(e, home())
	e.eventually("attributes", func() string {
		d := deviceOf(e, n.Name(), 0)
		if has := d.Attributes["rdma"].BoolValue; has == nil || !*has || attribute(d, "rdmaDevice") != "rxe0" {
			return fmt.Sprintf("%+v", d.Attributes)
		}
		return ""
	})
	restored := func() {
		t.Helper()
		e.waitNoAllocations(n)
		e.eventually("VF and RDMA device", func() string { return cmp.Or(gocmp.Diff(before, e.hostState(n)), home()) })
	}

	e.class("first", "first")
	e.template("verbs", []resourceapi.DeviceRequest{e.request("vf", "first")}, config(`{"rdma": true, "podIfName": "rdma0", "vlan": 1001}`))
	e.vlanTemplate("plain", "first", 1001)
	e.unprivilegedPod("verbs", n.Name(), "verbs", lab.RDMAImage, "ibv_devices; ibv_devinfo -d rxe0; exec sleep 1000000")
	e.waitRunning("verbs")
	e.eventually("output of ibv_devinfo", func() string {
		if out := e.containerLog("verbs"); !strings.Contains(out, "hca_id:\trxe0") || !strings.Contains(out, "state:") {
			return out
		}
		return ""
	})
	e.Logf("the container printed %s", e.containerLog("verbs"))
	require.Empty(e, e.interfaceProblem("verbs", "rdma0"))
	require.Equal(e, 1001, e.vlanOf(n, 0))
	nodes := e.mustInPod("verbs", "stat -c '%u %g %n' /dev/infiniband/*")
	require.Regexp(e, `^1000 1000 /dev/infiniband/rdma_cm\n1000 1000 /dev/infiniband/umad\d\n1000 1000 /dev/infiniband/uverbs\d$`, nodes, "the container must see only its own device files")
	require.Regexp(e, `Max locked memory +unlimited +unlimited`, e.mustInPod("verbs", "cat /proc/1/limits"))
	require.Contains(e, e.mustInPod("verbs", "cat /proc/1/environ | tr '\\0' '\\n'"), "PCIDEVICE_NIC_VF="+pciAddr(e.allocationsOf("verbs")[0].DeviceName))
	e.eventually("mode", func() string {
		if mode := e.configStatus(n.Name()).RDMAMode; mode != "shared" {
			return fmt.Sprintf("the status reports %q", mode)
		}
		return ""
	})
	e.deletePods("verbs")
	restored()

	e.unprivilegedPod("plain", n.Name(), "plain", lab.RDMAImage, "ls /dev/infiniband; ibv_devinfo -d rxe1; echo finished; exec sleep 1000000")
	e.waitRunning("plain")
	e.eventually("output of the container", func() string {
		if out := e.containerLog("plain"); !strings.Contains(out, "finished") {
			return "has not finished: " + out
		}
		return ""
	})
	require.Contains(e, e.containerLog("plain"), "/dev/infiniband: No such file")
	require.NotContains(e, e.containerLog("plain"), "state:", "a pod without rdma cannot open an RDMA device")
	e.deletePods("plain")
	restored()

	e.unprivilegedPod("killed", n.Name(), "verbs", lab.RDMAImage, "exec sleep 1000000")
	e.waitRunning("killed")
	e.killAgent(n)
	e.startAgent(n)
	e.deletePods("killed")
	restored()
}
