// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilversion "k8s.io/apimachinery/pkg/util/version"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// TestPodInterface runs the examples for DHCP and bonds and a preferred route, and then disturbs their pods.
func TestPodInterface(t *testing.T) {
	e := startOnRelease(t)
	e.useDefaultNRITimeout()
	e.onNode(e.node, "modprobe bonding max_bonds=0")

	spec := sriovSpec()
	spec.DeviceManagerConfigs.SRIOV.Ifaces = []v2alpha1.SRIOVDeviceConfig{
		{IfName: lab.Uplink, VfCount: 2}, {IfName: lab.Uplink2, VfCount: 2},
	}
	spec.Pools[0].Filter = &v2alpha1.CiliumNetworkDriverDeviceFilter{DeviceManagers: []string{"sr-iov"}}
	e.configure(e.node.Name(), spec)
	e.waitDevices(e.node.Name(), "sriov-pool", 4)
	e.mustShell("kubectl apply -f examples/deviceclasses.yaml")
	server, err := e.StartDHCPServer(t.TempDir(), "--no-ping", "--dhcp-reply-delay=5")
	require.NoError(e, err)
	e.stopAtEnd(server)

	for _, s := range []step{
		{"SlowAttach", (*T).testSlowAttach}, {"LeasedDefaultRoute", (*T).testLeasedDefaultRoute},
		{"BondLosesMember", (*T).testBondLosesMember}, {"BalanceXOR", (*T).testBalanceXOR},
		{"ReplacedPods", (*T).testReplacedPods},
	} {
		e.runSteps([]step{{s.name, func(e *T) {
			e.atEnd(func() {
				e.mustShell("kubectl delete deployments,pods,resourceclaimtemplates --all --timeout=3m")
				e.deletePodsAndWaitForRelease()
			})
			s.run(e)
		}}})
	}
}

// applyBondedNetwork applies the network and the template of the page about bonds, with pairs of texts replaced.
func (e *T) applyBondedNetwork(replacements ...string) {
	block := e.pageBlock("Documentation/configuration/devices/bonds.md", "metadata: {name: bonded}")
	e.mustShell(applying(strings.NewReplacer(replacements...).Replace(block)))
}

func (e *T) requireNoWarning(pod string) {
	e.Helper()
	require.Empty(e, strings.TrimSpace(e.mustShell(
		"kubectl get events -o jsonpath='{.items[*].message}' --field-selector type=Warning,involvedObject.name="+pod)))
}

// waitsInHook reports whether the node's containerd lets a container wait for the network in the gate hook.
func (e *T) waitsInHook() bool {
	runtime := e.mustShell("kubectl get node " + e.node.Name() + " -o jsonpath='{.status.nodeInfo.containerRuntimeVersion}'")
	return utilversion.MustParseGeneric(strings.TrimPrefix(runtime, "containerd://")).AtLeast(utilversion.MustParseGeneric("2.3.2"))
}

// requireCleanStart checks that a pod's wait for the network has not counted as a failure of its container.
func (e *T) requireCleanStart(name string) {
	e.Helper()
	pod := e.getPod(name)
	require.Zero(e, pod.Status.ContainerStatuses[0].RestartCount)
	require.Zero(e, pod.Status.ContainerStatuses[0].LastTerminationState)
	if e.waitsInHook() {
		e.requireNoWarning(name)
	}
}

func withRestarts(pod *corev1.Pod) { pod.Spec.RestartPolicy = corev1.RestartPolicyAlways }

// testSlowAttach starts a Deployment whose DHCP server takes 5 seconds.
func (e *T) testSlowAttach() {
	e.mustShell("kubectl apply -f examples/dhcp.yaml; kubectl wait --for=condition=ClassReady --timeout=1m ndnet/leased")
	pod := e.podObject("", e.node.Name())
	labels := map[string]string{"app": "slow"}
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "net", ResourceClaimTemplateName: new("leased")}}
	copiesMetadata(attributesDir + "resourceclaimtemplates/net/net/" + driverName + "-metadata.json")(pod)
	c := &pod.Spec.Containers[0]
	c.Resources.Claims = []corev1.ResourceClaim{{Name: "net"}}
	c.Command[2] = ": >/tmp/started; " + c.Command[2]
	_, err := e.Client.AppsV1().Deployments(e.ns).Create(e.ctx, &appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Name: "slow"},
		Spec: appsv1.DeploymentSpec{
			Selector: &metav1.LabelSelector{MatchLabels: labels},
			Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: pod.Spec},
		},
	}, metav1.CreateOptions{})
	require.NoError(e, err)
	e.mustShell("kubectl rollout status deployment/slow --timeout=2m")
	name := strings.TrimSpace(e.mustShell("kubectl get pods -l app=slow -o jsonpath='{.items[0].metadata.name}'"))

	e.requireCleanStart(name)
	data := e.metadataAtStart(name).Requests[0].Devices[0].NetworkData
	require.Contains(e, fmt.Sprint(data), "10.77.9.")
	var opened, started float64
	_, err = fmt.Sscan(e.onNode(e.node, "stat -c %.3Y /run/cilium/networkdriver/gates/*.json "+
		tasksDir+"/*/rootfs/tmp/started"), &opened, &started)
	require.NoError(e, err)
	require.Greater(e, started, opened)
	e.waitForOutput("kubectl ndev pod -o wide "+name, "net1 is Up, next step: renew the lease", "addresses from DHCP")
}

// testLeasedDefaultRoute also checks that a container that lists no claim waits for the attach.
func (e *T) testLeasedDefaultRoute() {
	e.mustShell("sed 's/leased/no-routes/; s/useRoutes: true, //' examples/dhcp.yaml | kubectl apply -f -")
	request := e.request("net", "")
	request.Exactly.DeviceClassName = "sriov-pool.networkdriver.cilium.io"
	e.template("outside", []resourceapi.DeviceRequest{request},
		config(`{"network": "no-routes", "podIfName": "net1", "routes": [{"to": "0.0.0.0/0", "preferred": true}]}`))
	e.customPod("router", e.node.Name(), "outside", func(pod *corev1.Pod) {
		withRestarts(pod)
		c := &pod.Spec.Containers[0]
		c.Resources.Claims = nil
		c.Command = []string{"sh", "-c", "ip route get " + outsideAddress + " >/tmp/r; mv /tmp/r /tmp/route; exec sleep 1000000"}
	})
	e.waitRunning("router")
	require.Contains(e, e.waitForFile("router", "/tmp/route"), "via "+lab.DHCPServerAddress+" dev net1")
	require.Contains(e, e.mustInPod("router", "ip route get 10.96.0.10"), "dev eth0")
	e.requireCleanStart("router")
}

// pciAddressOfMember returns the PCI address of the VF with that name in the pod.
func (e *T) pciAddressOfMember(pod, member string) string {
	return filepath.Base(e.mustInPod(pod, "readlink /sys/class/net/"+member+"/device"))
}

// unplugMember pulls the cable of a bond member's PF.
func (e *T) unplugMember(pod, member string) (plug func()) {
	pf := e.onNode(e.node, "ls /sys/bus/pci/devices/"+e.pciAddressOfMember(pod, member)+"/physfn/net")
	plug = func() { require.NoError(e, e.node.SetCarrier(e.ctx, strings.TrimSpace(pf), true)) }
	e.atEnd(plug)
	require.NoError(e, e.node.SetCarrier(e.ctx, strings.TrimSpace(pf), false))
	return plug
}

func (e *T) testBondLosesMember() {
	const pod, readActive = "bonded", "cat /sys/class/net/bond0/bonding/active_slave"
	e.applyBondedNetwork()
	e.customPod(pod, e.node.Name(), "bonded", func(pod *corev1.Pod) {
		withRestarts(pod)
		pod.Spec.Containers[0].Command = []string{"sh", "-c", "until [ -e /tmp/exit ]; do sleep 2; done"}
	})
	e.waitRunning(pod)
	e.waitReachable(pod, lab.DHCPServerAddress)
	mac, active := e.mustInPod(pod, "cat /sys/class/net/bond0/address"), e.mustInPod(pod, readActive)
	plug := e.unplugMember(pod, active)
	e.waitInPod(pod, "[ $("+readActive+") != "+active+" ]")
	e.waitReachable(pod, lab.DHCPServerAddress)
	plug()

	interfaces := "kubectl -n kube-system exec " + e.agentPods()[e.node.Name()].Name +
		" -c cilium-agent -- cilium-dbg networkdriver interfaces"
	first := e.pciAddressOfMember(pod, "bond0_0")
	e.onNode(e.node, "echo "+first+" >/sys/bus/pci/drivers/igbvf/unbind")
	bind := sync.OnceFunc(func() { e.onNode(e.node, "echo "+first+" >/sys/bus/pci/drivers/igbvf/bind") })
	e.atEnd(bind)
	e.waitForOutput("kubectl ndev pod -o wide "+pod+" || true", "the device is lost", "bond0 is Degraded")
	e.inPod(pod, "echo >/tmp/exit") // the container may exit before this command does
	e.waitForOutput("kubectl get pod "+pod+" -o jsonpath='{.status.containerStatuses[0]}'", `"restartCount":1`, `"running"`)
	e.waitReachable(pod, lab.DHCPServerAddress)
	e.Log(e.mustShell(interfaces))

	bind()
	e.waitForOutput(interfaces, " Up ", "renew the lease")
	require.Equal(e, strings.TrimSpace(strings.Repeat(mac+"\n", 3)), e.mustInPod(pod, "cat /sys/class/net/bond0*/address"))
	e.unplugMember(pod, "bond0_1")
	e.waitInPod(pod, "[ $("+readActive+") = bond0_0 ]")
	e.waitReachable(pod, lab.DHCPServerAddress)
}

func (e *T) testBalanceXOR() {
	const pod = "balanced"
	e.applyBondedNetwork("ActiveBackup, fixedMAC: true", "balance-xor")
	e.customPod(pod, e.node.Name(), "bonded", withRestarts)
	e.waitRunning(pod)
	require.Contains(e, e.mustInPod(pod, "cat /sys/class/net/bond0/bonding/mode"), "balance-xor")
	for _, member := range []string{"bond0_0", "bond0_1"} {
		status := " /sys/class/net/" + member + "/bonding_slave/mii_status"
		plug := e.unplugMember(pod, member)
		e.waitInPod(pod, "grep down"+status)
		e.waitReachable(pod, lab.DHCPServerAddress)
		plug()
		e.waitInPod(pod, "grep up"+status)
	}
}

// testReplacedPods replaces two pods at once whose four VFs need a driver rebind.
func (e *T) testReplacedPods() {
	e.class("vfs", "sriov-pool")
	e.template("two", []resourceapi.DeviceRequest{e.request("a", "vfs"), e.request("b", "vfs")})
	for _, pods := range [][]string{{"old1", "old2"}, {"new1", "new2"}} {
		began := time.Now()
		for _, name := range pods {
			e.customPod(name, e.node.Name(), "two", withNetAdmin)
		}
		e.waitRunning(pods...)
		e.Logf("%v run after %s", pods, time.Since(began).Round(time.Second))
		for _, name := range pods {
			require.NotContains(e, fmt.Sprint(e.events(name)), "FailedPrepare")
		}
		e.deletePods(pods...)
		// Prepare waits long for a rebind, but only a few seconds for kubelet to stop a pod, which a busy node can exceed.
		e.eventually("the VFs of the deleted pods", func() string {
			rows := e.allocations(e.node)
			return problemIf(slices.ContainsFunc(rows, func(a allocation) bool { return a.Attachment != nil }), fmt.Sprint(rows))
		})
	}
}
