// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/test/lab"
)

// vfioTemplate creates a claim template for a VF that is bound to vfio-pci and is in a VLAN.
func (e *T) vfioTemplate(name, class string, vlan int) {
	e.Helper()
	e.template(name, []resourceapi.DeviceRequest{e.request("vf", class)}, config(fmt.Sprintf(`{"driver": "vfio-pci", "vlan": %d}`, vlan)))
}

// dpdkPod creates a pod with the DPDK image and hugepages.
func (e *T) dpdkPod(name, node, template, script string) {
	e.Helper()
	e.unprivilegedPod(name, node, template, lab.DPDKImage, script, func(pod *corev1.Pod) {
		pod.Spec.Containers[0].Resources.Limits["hugepages-2Mi"] = resource.MustParse("64Mi")
	})
}

// reserveHugepages reserves enough hugepages on the node for two DPDK pods, until the test finishes.
func (e *T) reserveHugepages(n *lab.Node) {
	e.Helper()
	const pages = "/proc/sys/vm/nr_hugepages"
	e.atEnd(func() { e.onNode(n, "echo 0 > "+pages) })
	require.Equal(e, "64", e.onNode(n, "echo 64 > "+pages+"; cat "+pages))
	require.NoError(e, n.Restart(e.ctx, lab.Kubelet), "restart kubelet, which counts hugepages only at startup")
}

// unprivilegedPod creates an unprivileged, non-root pod that runs a script in the given image. Its claim is named
// "nic".
func (e *T) unprivilegedPod(name, node, template, image, script string, changes ...func(*corev1.Pod)) {
	e.Helper()
	pod := e.podObject(name, node)
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "nic", ResourceClaimTemplateName: &template}}
	c := &pod.Spec.Containers[0]
	c.Image = image
	c.Command = []string{"sh", "-c", script}
	c.Resources.Claims = []corev1.ResourceClaim{{Name: "nic"}}
	// Limit the CPU, because a poll mode driver would use all of the node's only CPU.
	c.Resources.Limits = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("400m"), corev1.ResourceMemory: resource.MustParse("512Mi")}
	c.SecurityContext = &corev1.SecurityContext{
		RunAsUser: ptr.To[int64](1000), RunAsGroup: ptr.To[int64](1000), RunAsNonRoot: ptr.To(true),
		AllowPrivilegeEscalation: ptr.To(false), Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
	}
	for _, change := range changes {
		change(pod)
	}
	e.createPod(pod)
}

// testpmd returns a script that runs dpdk-testpmd in a forwarding mode. It sends broadcast frames, so that a VF in
// another VLAN would receive them too if isolation failed.
func testpmd(mode string) string {
	return "exec dpdk-testpmd -a $PCIDEVICE_NIC_VF --lcores '(0,1)@0' --in-memory --no-telemetry -- --total-num-mbufs=4096 --burst=4 " +
		"--eth-peer=0,ff:ff:ff:ff:ff:ff --stats-period 1 --forward-mode=" + mode
}

var packets = regexp.MustCompile(`(RX|TX)-packets: *([0-9]+)`)

// packets returns the numbers of received and sent packets that testpmd in the pod has printed.
func (e *T) packets(pod string) (received, sent int) {
	e.Helper()
	log := e.containerLog(pod)
	for _, m := range packets.FindAllStringSubmatch(log, -1) {
		n, err := strconv.Atoi(m[2])
		require.NoError(e, err)
		if m[1] == "RX" {
			received = max(received, n)
		} else {
			sent = max(sent, n)
		}
	}
	return received, sent
}

// containerLog returns the log of the pod's container.
func (e *T) containerLog(pod string) string {
	e.Helper()
	// The log of an earlier pod with this name may still exist.
	p := e.getPod(pod)
	return e.onNode(e.Node(p.Spec.NodeName), fmt.Sprintf("cat /var/log/pods/*_%s/app/*.log", p.UID))
}

// waitForPackets waits until testpmd in the pod has received at least the given number of packets.
func (e *T) waitForPackets(pod string, atLeast int) int {
	e.Helper()
	got := 0
	e.eventually("packets of pod "+pod, func() string {
		got, _ = e.packets(pod)
		return problemIf(got < atLeast, fmt.Sprintf("%d, want %d", got, atLeast))
	})
	return got
}

// TestDPDK runs testpmd in unprivileged, non-root pods on two nodes, with VFs that are bound to vfio-pci. The receiver
// in the sender's VLAN gets its packets, and the receiver in another VLAN gets none. Each container sees only its own
// device files. Afterwards the VFs are restored.
func TestDPDK(t *testing.T) {
	e := startOnAllNodes(t)
	require.NoError(e, e.ImportDPDK(e.ctx))
	e.ensureVFs()
	e.checkRestoredAtEnd()
	before := map[string]hostState{}
	groups := map[string]string{}
	for _, n := range e.Nodes() {
		e.reserveHugepages(n)
	}
	for _, n := range e.Nodes() {
		e.configure(n.Name(), sriovSpec())
		for _, d := range devices(e.waitDevices(n.Name(), "sriov-pool", vfCount)) {
			groups[n.Name()+d.Name] = attribute(d, "iommuGroup")
			require.NotEmpty(e, groups[n.Name()+d.Name])
		}
		before[n.Name()] = e.hostState(n)
	}
	e.class("vf", "sriov-pool")
	e.vfioTemplate("blue", "vf", 1001)
	e.vfioTemplate("red", "vf", 1002)
	one := e.Nodes()[0].Name()
	two := e.Nodes()[1].Name()
	capture, err := e.CaptureUplinks()
	require.NoError(e, err)
	defer capture.Close()
	e.dpdkPod("blue-rx", two, "blue", testpmd("rxonly"))
	e.dpdkPod("red-rx", two, "red", testpmd("rxonly"))
	e.waitRunning("blue-rx", "red-rx")
	e.waitForContainerLog("blue-rx", "Port statistics")
	e.waitForContainerLog("red-rx", "Port statistics")
	// The VF's counters still include the packets that it received while it had a kernel interface.
	earlier, _ := e.packets("red-rx")
	e.dpdkPod("blue-tx", one, "blue", testpmd("txonly"))
	e.waitRunning("blue-tx")

	received := e.waitForPackets("blue-rx", 100)
	_, sent := e.packets("blue-tx")
	other, _ := e.packets("red-rx")
	blue := 0
	others := 0
	for _, f := range capture.Frames() {
		switch {
		case f.Node != two || f.FromNode:
		case f.VLAN == 1001:
			blue++
		default:
			others++
		}
	}
	e.Logf("sent %d packets, received %d in VLAN 1001 and %d in VLAN 1002 (plus %d before the test)",
		sent, received, other-earlier, earlier)
	e.Logf("the switch delivered %d frames in VLAN 1001 and %d other frames to the node", blue, others)
	require.GreaterOrEqual(e, blue, 100)
	require.LessOrEqual(e, other-earlier, others, "the VF in VLAN 1002 received packets from VLAN 1001")

	for pod, vlan := range map[string]int{"blue-tx": 1001, "blue-rx": 1001, "red-rx": 1002} {
		n := e.podNode(pod)
		rows := e.allocationsOf(pod)
		require.Len(e, rows, 1)
		group := groups[n.Name()+rows[0].DeviceName]
		require.Equal(e, fmt.Sprintf("1000 1000 /dev/vfio/%s\n1000 1000 /dev/vfio/vfio", group),
			e.mustInPod(pod, "stat -c '%u %g %n' /dev/vfio/*"), "the container must see only its own device files")
		require.Contains(e, e.mustInPod(pod, "cat /proc/1/environ | tr '\\0' '\\n'"), "PCIDEVICE_NIC_VF="+pciAddr(rows[0].DeviceName))
		require.Regexp(e, `HugetlbPages:\s+[1-9]`, e.mustInPod(pod, "cat /proc/1/status"))
		require.Regexp(e, `Max locked memory +unlimited +unlimited`, e.mustInPod(pod, "cat /proc/1/limits"))
		require.Equal(e, "vfio-pci", e.driverOf(n, pciAddr(rows[0].DeviceName)))
		for vf := range vfCount {
			if deviceOf(e, n.Name(), vf).Name == rows[0].DeviceName {
				require.Equal(e, vlan, e.vlanOf(n, vf))
			}
		}
	}
	e.deletePods("blue-tx", "blue-rx", "red-rx")
	for _, n := range e.Nodes() {
		e.waitNoAllocations(n)
		e.eventually("VFs of "+n.Name(), func() string {
			return cmp.Or(gocmp.Diff(before[n.Name()], e.hostState(n)), e.bindingProblem(n, "igbvf"))
		})
	}
}

// driverOf returns the driver of a PCI device of the node.
func (e *T) driverOf(n *lab.Node, addr string) string {
	e.Helper()
	return strings.TrimSpace(e.onNode(n, "basename $(readlink /sys/bus/pci/devices/"+addr+"/driver)"))
}

// bindingProblem returns an empty string if every published VF of the node is bound to the driver and has no
// driver_override. Otherwise it describes the first VF that differs.
func (e *T) bindingProblem(n *lab.Node, driver string) string {
	e.Helper()
	for name := range devices(e.slices(n.Name())) {
		addr := pciAddr(name)
		if now := e.driverOf(n, addr); now != driver {
			return fmt.Sprintf("%s is bound to %s", addr, now)
		}
		if override := strings.TrimSpace(e.onNode(n, "cat /sys/bus/pci/devices/"+addr+"/driver_override")); override != "(null)" {
			return fmt.Sprintf("driver_override of %s is %s", addr, override)
		}
	}
	return ""
}

// TestDriverRounds alternates one VF between its kernel driver and vfio-pci, and checks that it is restored each time.
// One claim can hold a VF of each kind. The agent does not overwrite a driver_override that someone else has set.
func TestDriverRounds(t *testing.T) { driverRounds(t, 1) }

// TestManyDriverRounds is TestDriverRounds with enough rounds to reveal intermittent failures.
func TestManyDriverRounds(t *testing.T) { driverRounds(t, 50) }

func driverRounds(t *testing.T, rounds int) {
	e := startSRIOV(t)
	n := e.node
	e.publishVFs(vfPool("one", 0), vfPool("two", 1))
	device := deviceOf(e, n.Name(), 0)
	addr := pciAddr(device.Name)
	before := e.hostState(n)

	e.vfioTemplate("userspace", "one", 1001)
	e.vlanTemplate("interface", "one", 1002)
	e.template("both", []resourceapi.DeviceRequest{e.request("vf", "one"), e.request("net", "two")},
		config(`{"driver": "vfio-pci", "vlan": 1001}`, "vf"), config(`{"podIfName": "sriov0", "vlan": 1002}`, "net"))
	restored := func() {
		e.waitNoAllocations(n)
		e.eventually("VF", func() string { return cmp.Or(gocmp.Diff(before, e.hostState(n)), e.bindingProblem(n, "igbvf")) })
	}
	if !e.HasCDI() {
		e.pod("userspace", n.Name(), "userspace")
		e.waitForEvent("userspace", "needs CDI")
		e.requireNeverStarted("userspace")
		e.deletePods("userspace")
		restored()
	}
	e.needsCDI()
	for range rounds {
		e.pod("interface", n.Name(), "interface")
		e.waitRunning("interface")
		require.Empty(e, e.interfaceProblem("interface", "sriov0"))
		e.bindVF(n, addr, "vfio-pci") // as a privileged pod can
		e.deletePods("interface")
		restored()
		e.pod("userspace", n.Name(), "userspace")
		e.waitRunning("userspace")
		require.Equal(e, "vfio-pci", e.driverOf(n, addr))
		require.Equal(e, attribute(device, "mac"), e.hostState(n).VFs[0].MAC, "the userspace driver must get the VF's MAC address")
		e.requireNoCounters("userspace")
		e.deletePods("userspace")
		restored()
	}
	e.pod("both", n.Name(), "both")
	e.waitRunning("both")
	require.Empty(e, e.interfaceProblem("both", "sriov0"))
	require.Equal(e, 1001, e.vlanOf(n, 0))
	require.Equal(e, 1002, e.vlanOf(n, 1))

	// A restarted agent must leave the pod's devices unchanged.
	e.killAgent(n)
	e.startAgent(n)
	e.eventually("allocation table", func() string {
		for _, row := range e.allocations(n) {
			if row.Attachment == nil || row.Error != "" {
				return fmt.Sprintf("%+v", row)
			}
		}
		return ""
	})
	require.Equal(e, "vfio-pci", e.driverOf(n, addr))
	e.deletePods("both")
	restored()

	e.atEnd(func() { e.onNode(n, "echo > /sys/bus/pci/devices/"+addr+"/driver_override") })
	e.onNode(n, "echo uio_pci_generic > /sys/bus/pci/devices/"+addr+"/driver_override")
	e.pod("refused", n.Name(), "userspace")
	e.waitForEvent("refused", "driver_override of the VF is", "uio_pci_generic", "somebody else")
	require.Zero(e, e.vlanOf(n, 0))
	e.onNode(n, "echo > /sys/bus/pci/devices/"+addr+"/driver_override")
	e.deletePods("refused")
	restored()
}

// waitForContainerLog returns the log of the pod's container once it contains all the words.
func (e *T) waitForContainerLog(pod string, words ...string) string {
	e.Helper()
	return e.waitForText(func() string { return e.containerLog(pod) }, words...)
}
