// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// The router reserves reservedAddress for reservedMAC.
const staticAddress, reservedAddress, reservedMAC = "10.88.0.53", "10.88.0.54", "02:00:5e:10:00:54"

// fixedSite has the Deployments static and reserved, each with one annotation.
type fixedSite struct {
	*T
	router *lab.Server
}

// TestLongFixedAddresses follows two workloads with fixed addresses on nodes whose NICs have different names.
func TestLongFixedAddresses(t *testing.T) {
	e := startWithoutDriver(t)
	e.needsKubernetes("1.36", "has no extended resources for DRA")
	e.onNode(e.nodes[1], "ip link set mgmt0 name enp3s0")
	e.atEnd(func() { e.onNode(e.nodes[1], "ip link show mgmt0 || ip link set enp3s0 name mgmt0") })
	e.mustShell(installScript)
	e.atEnd(func() { e.mustShell("kubectl delete deployments --all; kubectl uncordon node1 node2") })
	router, err := cluster.StartLANServer(e.TempDir(), "--dhcp-host="+reservedMAC+","+reservedAddress)
	require.NoError(e, err)
	e.stopAtEnd(router)
	on := func(run func(fixedSite)) func(*T) { return func(e *T) { run(fixedSite{e, router}) } }
	e.runSteps([]step{
		{"README", on(fixedSite.runREADME)},
		{"Deploy", on(fixedSite.deploy)},
		{"Selector", on(fixedSite.addVFsToOneNode)},
		{"RollingUpdate", on(fixedSite.rollToOtherNode)},
		{"Update", on(fixedSite.update)},
		{"Drain", on(fixedSite.drain)},
		{"Reboot", on(fixedSite.reboot)},
		{"OtherHost", on(fixedSite.spareOtherHosts)},
	})
}

func applying(manifest string) string { return "kubectl apply -f - <<'END'\n" + manifest + "END" }

func (e fixedSite) runREADME() {
	out := e.mustShell(e.readmeBlock("ndev create lan"))
	e.Log(out)
	require.Contains(e, out, "ready on 2 of 2 nodes")
	manifest := e.readmeBlock("kind: Pod")
	out, err := e.Shell(e.ctx, repository, applying(manifest+"  nodeName: node1\n"), nil)
	require.Error(e, err)
	require.Contains(e, out, "nodeSelector")
	for _, n := range e.nodes {
		e.scheduleOnlyOn(n.Name())
		e.mustShell(applying(manifest))
		e.waitRunning("app")
		e.pingFromLAN(e.leaseOf("app"))
		e.mustShell("kubectl delete pod app --grace-period=1")
	}
}

func (e fixedSite) scheduleOnlyOn(node string) {
	e.mustShell("kubectl cordon node1 node2; kubectl uncordon " + node)
}

// pingFromLAN pings as a host that keeps its neighbor entries, so that it depends on a new pod's announcements.
func (e fixedSite) pingFromLAN(address string) {
	ping, err := cluster.StartLANPing(e.TempDir(), address)
	require.NoError(e, err)
	defer func() { require.NoError(e, ping.Stop()) }()
	e.eventually("a reply from "+address, func() string {
		if log := ping.Log(); !strings.Contains(log, "bytes from "+address) {
			return "the log is: " + log
		}
		return ""
	})
}

// deployment adapts the example of the manual.
func (e fixedSite) deployment(name, strategy string) string {
	network, annotation := "fixed", "address: "+staticAddress
	if name == "reserved" {
		network, annotation = "lan", "mac: "+strconv.Quote(reservedMAC)
	}
	return strings.NewReplacer("media", name, "Recreate", strategy, "io/fixed", "io/"+network, "fixed.", network+".",
		"address: 192.168.1.53", annotation).Replace(e.pageBlock("Documentation/lan.md", "kind: Deployment")) +
		"      hostname: " + name + "\n"
}

// onlyPod waits until the Deployment has one pod on the node.
func (e fixedSite) onlyPod(deployment, node string) (name string) {
	e.eventually("the pod of "+deployment+" on "+node, func() string {
		pods, err := e.Client.CoreV1().Pods(e.ns).List(e.ctx,
			metav1.ListOptions{LabelSelector: "app=" + deployment, FieldSelector: "spec.nodeName=" + node})
		require.NoError(e, err)
		if len(pods.Items) != 1 {
			return fmt.Sprint("there are ", len(pods.Items))
		}
		name = pods.Items[0].Name
		return ""
	})
	return name
}

func (e fixedSite) requireReachableOn(node string) {
	for name, address := range map[string]string{"static": staticAddress, "reserved": reservedAddress} {
		e.mustShell("kubectl rollout status --timeout=4m deployment/" + name)
		pod := e.onlyPod(name, node)
		e.waitRunning(pod)
		e.eventually("the address of "+pod, func() string {
			if out, _ := e.inPod(pod, "ip -4 address"); !strings.Contains(out, address+"/24") {
				return "it has: " + out
			}
			return ""
		})
		e.pingFromLAN(address)
	}
	require.Contains(e, e.router.Log(), "DHCPACK(br-mgmt) "+reservedAddress)
	require.NotContains(e, e.router.Log(), "DHCPRELEASE(br-mgmt) "+reservedAddress)
}

func (e fixedSite) deploy() {
	e.Log(e.mustShell("kubectl ndev create fixed --subnet 10.88.0.0/24 --range 10.88.0.200-10.88.0.209"))
	e.Log(e.mustShell("kubectl ndev set fixed --static-range 10.88.0.50-" + staticAddress))
	for _, name := range []string{"static", "reserved"} {
		require.Regexp(e, "Warning: .*Recreate", e.mustShell(applying(e.deployment(name, "RollingUpdate"))))
	}
	e.requireReachableOn("node2")
	require.Contains(e, e.router.Log(), "DHCPRELEASE(br-mgmt)", "the README's pods have released their leases")
	pod := e.onlyPod("static", "node2")
	e.mustShell("kubectl annotate --overwrite pod " + pod + " fixed.networkdriver.cilium.io/address=10.88.0.52")
	e.waitForEvent(pod, "AnnotationNotApplied")
}

func (e fixedSite) addVFsToOneNode() {
	e.Log(e.mustShell("kubectl ndev create fast --sriov ens1f0 --vfs 2 --selector kubernetes.io/hostname=node2"))
	for i, want := range []string{"0", "2"} {
		require.Equal(e, want, strings.TrimSpace(e.onNode(e.nodes[i], "cat /sys/class/net/ens1f0/device/sriov_numvfs")))
	}
	e.mustShell("kubectl ndev delete fast")
	e.requireReachableOn("node2")
}

func (e fixedSite) rollToOtherNode() {
	e.scheduleOnlyOn("node1")
	old := e.onlyPod("reserved", "node2")
	e.mustShell("kubectl rollout restart deployment static reserved")
	waiting := e.onlyPod("static", "node1")
	e.waitForEvent(waiting, "give Deployment static the strategy Recreate")
	e.Log(e.events(waiting))
	e.waitPodsGone(old)
	answer, _ := e.inPod(e.onlyPod("reserved", "node1"),
		"busybox nslookup reserved."+lab.LANDomain+" "+lab.LANServerAddress)
	require.Contains(e, answer, reservedAddress)
	for _, name := range []string{"static", "reserved"} {
		require.NotContains(e, e.mustShell(applying(e.deployment(name, "Recreate"))), "Warning")
	}
	e.requireReachableOn("node1")
}

func (e fixedSite) update() {
	e.mustShell("kubectl rollout restart deployment static reserved")
	e.requireReachableOn("node1")
}

func (e fixedSite) drain() {
	e.mustShell("kubectl uncordon node2; kubectl drain node1 --pod-selector 'app in (static,reserved)' --timeout=3m")
	e.requireReachableOn("node2")
}

// reboot also gives the node's NIC its first name again.
func (e fixedSite) reboot() {
	agent := e.agentPods()["node2"]
	require.NoError(e, e.nodes[1].Reboot(e.ctx))
	// On a busy machine, the agent's start alone takes as long as one wait may.
	wait := "kubectl -n kube-system wait --timeout=5m pod/" + agent.Name
	e.mustShell(fmt.Sprintf("%s --for=jsonpath='{.status.containerStatuses[0].restartCount}'=%d",
		wait, agent.Status.ContainerStatuses[0].RestartCount+1))
	e.mustShell(wait + " --for=condition=Ready")
	e.pingFromLAN(staticAddress)
	e.pingFromLAN(reservedAddress)
	e.requireReachableOn("node2")
}

// spareOtherHosts uses a subnet whose only addresses are those of the API server and the router.
func (e fixedSite) spareOtherHosts() {
	require.Contains(e, e.mustShell("kubectl ndev create small --subnet 10.88.0.0/30"), "Warning: ")
	e.mustShell(applying(strings.ReplaceAll(e.readmeBlock("kind: Pod"), "io/lan", "io/small")))
	e.waitForEvent("app", "cannot get another address")
	require.False(e, e.isRunning("app"))
}
