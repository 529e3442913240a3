// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"regexp"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/test/lab"
)

// TestRDMA checks that an unprivileged, non-root pod can open its VF's RDMA device (Soft-RoCE here), and sees the
// device files of no other RDMA device. A pod that does not request RDMA gets none. The RDMA device is restored on the
// node afterwards, even if the agent was killed in between.
func TestRDMA(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	require.NoError(e, e.ImportRDMA(e.ctx, e.nodes...))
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
	e.waitForRDMADevice(n, 0)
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
	e.Log(e.waitForContainerLog("verbs", "hca_id:\trxe0", "state:"))

	require.Empty(e, e.interfaceProblem("verbs", "rdma0"))
	require.Equal(e, 1001, e.vlanOf(n, 0))
	nodes := e.mustInPod("verbs", "stat -c '%u %g %n' /dev/infiniband/*")
	require.Regexp(e, `^1000 1000 /dev/infiniband/rdma_cm\n1000 1000 /dev/infiniband/umad\d\n1000 1000 /dev/infiniband/uverbs\d$`, nodes, "the container must see only its own device files")
	require.Regexp(e, `Max locked memory +unlimited +unlimited`, e.mustInPod("verbs", "cat /proc/1/limits"))
	require.Contains(e, e.mustInPod("verbs", "cat /proc/1/environ | tr '\\0' '\\n'"), "PCIDEVICE_NIC_VF="+pciAddr(e.allocationsOf("verbs")[0].DeviceName))
	e.waitForText(func() string { return e.configStatus(n.Name()).RDMAMode }, "shared")
	e.deletePods("verbs")
	restored()

	e.unprivilegedPod("plain", n.Name(), "plain", lab.RDMAImage, "ls /dev/infiniband; ibv_devinfo -d rxe1; echo finished; exec sleep 1000000")
	e.waitRunning("plain")
	e.waitForContainerLog("plain", "finished")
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

// waitForRDMADevice waits until the node publishes a VF with the RDMA device rxe0.
func (e *T) waitForRDMADevice(n *lab.Node, vf int) {
	e.Helper()
	e.waitPublished(n.Name(), deviceOf(e, n.Name(), vf).Name, func(d resourceapi.Device) bool {
		return ptr.Deref(d.Attributes["rdma"].BoolValue, false) && attribute(d, "rdmaDevice") == "rxe0"
	})
}

const (
	// The class of the network, and the one that the administrator has set on the host.
	podTrafficClass, hostTrafficClass = 106, "32"
	trafficClassDir                   = "/sys/kernel/config/rdma_cm/rxe0"
	trafficClassFile                  = trafficClassDir + "/ports/1/default_roce_tos"

	// rdmaPrelude makes the options of perftest from the device metadata alone.
	rdmaPrelude = `set -e
options=$(jq -r '.requests[0].devices[0].attributes |
  "-d \(.rdmaDevice.string) -i \(.rdmaPort.int) -x \(.rdmaGIDIndex.int) --tclass=\(.rdmaTrafficClass.int)"' \
  ` + attributesDir + `*/*/*/*.json)
echo "options $options"; env | grep -e NCCL -e UCX
write="ib_write_bw $options -F -s 4096 -n 50 -t 4 -u 20"
`
	rdmaEpilogue = "\necho finished; exec sleep 1000000"
)

// TestRDMATraffic sends RDMA traffic between unprivileged pods on two nodes, in both RDMA modes.
func TestRDMATraffic(t *testing.T) {
	for _, mode := range []string{"shared", "exclusive"} {
		t.Run(mode, func(t *testing.T) {
			e := startOnAllNodes(t)
			e.ensureVFs()
			e.checkRestoredAtEnd()
			e.publishSoftRoCE(mode, e.Nodes()...)
			e.sendRDMA(mode)
			e.releaseRDMAAfterCrash()
		})
	}
}

// TestRDMAInChart checks that the agent's container has the privileges for the GID index and the traffic class.
func TestRDMAInChart(t *testing.T) {
	e := startOnRelease(t)
	e.publishSoftRoCE("exclusive", e.node)
	e.rdmaPod("alone", e.node, "10.77.50.1", "")
	require.Regexp(e, `options -d rxe0 -i 1 -x \d+ `, e.waitRDMAPod("alone"))
	require.Equal(e, fmt.Sprint(podTrafficClass), e.onNode(e.node, withTrafficClass("cat")))
	e.deletePodsAndWaitForRelease("alone")
	require.Equal(e, hostTrafficClass, e.onNode(e.node, withTrafficClass("cat")))
}

// TestRDMANamesakes claims a device on the host that has the name of a device in a pod, which Linux 7.3 allows.
func TestRDMANamesakes(t *testing.T) {
	const firstClass = "8"
	e := startOnAllNodes(t)
	n := e.node
	e.ensureVFs()
	e.checkRestoredAtEnd()
	e.publishSoftRoCE("exclusive", n)
	e.rdmaPod("first", n, "10.77.50.1", "")
	e.waitRDMAPod("first")
	e.onNode(n, withTrafficClass("echo "+firstClass+" >"))

	e.onNode(n, "rdma link add rxe0 type rxe netdev "+lab.Uplink+"v1")
	e.atEnd(func() { e.onNode(n, "for d in $(ls /sys/class/infiniband); do rdma link delete $d; done") })
	require.Equal(e, firstClass, e.onNode(n, withTrafficClass("cat")), "configfs takes the older of the two devices")
	e.configure(n.Name(), sriovPools(vfPool("roce", 0, 1)))
	e.waitDevices(n.Name(), "roce", 2)
	e.waitForRDMADevice(n, 1)
	e.rdmaPod("second", n, "10.77.50.2", "")
	renamed := regexp.MustCompile(`rxe0_\d+`).FindString(e.waitRDMAPod("second"))
	require.NotEmpty(e, renamed)
	require.Equal(e, fmt.Sprint(podTrafficClass), e.onNode(n, strings.ReplaceAll(withTrafficClass("cat"), "rxe0", renamed)))
	require.Equal(e, firstClass, e.onNode(n, withTrafficClass("cat")))

	e.deletePods("second")
	e.eventually("the second device", func() string { return e.onNode(n, "ls /sys/class/infiniband/"+renamed+" 2>&1 >/dev/null || true") })
	require.Equal(e, firstClass, e.onNode(n, withTrafficClass("cat")))
	e.deletePods("first")
	e.waitNoAllocations(n)
	require.Equal(e, hostTrafficClass, e.onNode(n, withTrafficClass("cat")))
}

// withTrafficClass fails if the agent has left the device's directory behind.
func withTrafficClass(command string) string {
	return fmt.Sprintf("mkdir %[1]s && %s %s && rmdir %[1]s", trafficClassDir, command, trafficClassFile)
}

// publishSoftRoCE publishes one VF with an RDMA device on each node, and creates a class and a network for them.
func (e *T) publishSoftRoCE(mode string, nodes ...*lab.Node) {
	require.NoError(e, e.ImportRDMA(e.ctx, e.nodes...))
	for _, n := range nodes {
		e.configure(n.Name(), sriovPools(vfPool("roce", 0)))
		e.waitDevices(n.Name(), "roce", 1)
		e.waitVFNames(n)
		e.onNode(n, "modprobe -a rdma_rxe rdma_ucm; "+
			"mountpoint -q /sys/kernel/config || mount -t configfs none /sys/kernel/config")
		// The kernel refuses until the namespaces of earlier pods are gone.
		e.eventually("RDMA mode", func() string { return e.onNode(n, "rdma system set netns "+mode+" 2>&1 || true") })
		e.onNode(n, "rdma link add rxe0 type rxe netdev "+lab.Uplink+"v0 && "+withTrafficClass("echo "+hostTrafficClass+" >"))
		e.atEnd(func() { e.onNode(n, "rdma link delete rxe0 || true") })
	}
	for _, n := range nodes {
		e.waitForRDMADevice(n, 0)
	}
	e.class("roce", "roce", `{"rdma": true, "rdmaEnv": true}`)
	e.network("roce", fmt.Sprintf(
		`{namespaceSelector: {}, vlan: 1050, subnets: [{cidr: 10.77.50.0/24}], rdma: {trafficClass: %d}}`, podTrafficClass))
}

func (e *T) rdmaPod(name string, n *lab.Node, address, script string, env ...corev1.EnvVar) {
	e.template(name, []resourceapi.DeviceRequest{e.request("vf", "roce")},
		config(fmt.Sprintf(`{"network": %q, "addresses": [%q], "podIfName": "rail0"}`, e.networkName("roce"), address)))
	e.unprivilegedPod(name, n.Name(), name, lab.RDMAImage, rdmaPrelude+script+rdmaEpilogue,
		func(pod *corev1.Pod) { pod.Spec.Containers[0].Env = env })
}

// waitRDMAPod returns the pod's output once its script has succeeded.
func (e *T) waitRDMAPod(name string) (output string) {
	e.waitRunning(name)
	output = e.waitForContainerLog(name, "finished")
	e.Logf("pod %s printed:\n%s", name, output)
	return output
}

func (e *T) sendRDMA(mode string) {
	capture, err := e.CaptureUplinks()
	require.NoError(e, err)
	defer capture.Close()
	server := "$write"
	client := "until $write 10.77.50.1; do sleep 1; done"
	if mode == "shared" { // a Soft-RoCE device loses the connection manager's queue pair when it moves
		server += "; rping -s -a 10.77.50.1 -C 3"
		client += "; until rping -c -a 10.77.50.1 -C 3 -vV; do sleep 1; done"
	}
	e.rdmaPod("server", e.Node("node1"), "10.77.50.1", server, corev1.EnvVar{Name: "UCX_NET_DEVICES", Value: "own"})
	e.rdmaPod("client", e.Node("node2"), "10.77.50.2", client)
	output := e.waitRDMAPod("client")
	require.Regexp(e, ` 4096 +50 `, output)
	for _, variable := range []string{"NCCL_IB_HCA==rxe0:1", "UCX_NET_DEVICES=rxe0:1", "NCCL_IB_TC=106"} {
		require.Contains(e, output, variable)
	}
	require.NotContains(e, output, "GID_INDEX")
	require.Contains(e, e.waitRDMAPod("server"), "UCX_NET_DEVICES=own")

	// These are opcodes of the InfiniBand transport. Only rping reads, and it has no option for a traffic class.
	const writeFirst, readRequest, datagram, rocePort = 0x06, 0x0c, 0x64, 4791
	opcodes := map[byte]int{}
	for _, f := range capture.Frames() {
		p := f.Payload
		if f.EtherType != 0x0800 || len(p) < 29 || p[9] != 17 || binary.BigEndian.Uint16(p[22:]) != rocePort ||
			p[28] == datagram || !f.FromNode {
			continue
		}
		opcodes[p[28]]++
		require.Equal(e, []int{1050, podTrafficClass}, []int{f.VLAN, int(p[1])}, "VLAN and class, opcode %#x", p[28])
	}
	e.Logf("RoCE packets by opcode: %v", opcodes)
	require.NotZero(e, opcodes[writeFirst])
	if mode == "shared" {
		require.Contains(e, output, "rdma-ping-2")
		require.NotZero(e, opcodes[readRequest])
	} else {
		require.Empty(e, e.onNode(e.Node("node1"), "ls /sys/class/infiniband"), "only the pod may see its device")
	}
	for pod, counter := range map[string]string{"client": "sent_bytes", "server": "rcvd_bytes"} {
		bytes, _ := e.metric(e.podNode(pod), "cilium_networkdriver_device_rdma_port_total", pod, `counter="`+counter+`"`)
		require.GreaterOrEqual(e, bytes, 50*4096.0, counter)
	}
}

// releaseRDMAAfterCrash deletes one pod after its agent has restarted, and the other while its agent is down.
func (e *T) releaseRDMAAfterCrash() {
	restarted, down := e.podNode("server"), e.podNode("client")
	e.killAgent(restarted)
	e.killAgent(down)
	e.startAgent(restarted)
	e.deletePods("server", "client")
	e.eventually("namespace of the pod", func() string { return e.onNode(down, "ls /run/netns") })
	e.startAgent(down)
	for _, n := range e.Nodes() {
		e.waitNoAllocations(n)
		require.Equal(e, lab.Uplink+"v0", e.onNode(n, "cat /sys/class/infiniband/rxe0/parent"))
		require.Equal(e, hostTrafficClass, e.onNode(n, withTrafficClass("cat")))
	}
}

// TestRailQdiscs restores the qdiscs that only the kernel for RDMA has among the lab's kernels.
func TestRailQdiscs(t *testing.T) {
	needsLab(t)
	output, status := runOnNode(t, cluster.Nodes()[0], "pkg/networkdriver/device/netdev",
		"-test.v -test.run=TestQdiscsReturn -rail-qdiscs")
	require.Zero(t, status, "%s", output)
	require.Regexp(t, "--- PASS.*mqprio", output)
}
