// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// These tests change a cluster that is in use.

const createData = "kubectl ndev create data --sriov ens1f0 --vfs 4 --vlan 304 --subnet 10.34.0.0/24"

// limited returns a container with a limit, such as "data: 1".
func limited(name, limit, script string) string {
	return fmt.Sprintf(`{name: %s, image: %q, command: [sh, -c, %q], resources: {limits: {networkdriver.cilium.io/%s}}}`,
		name, lab.TestImage, script, limit)
}

const sleeps = "exec sleep 1000000"

// applyOn creates a pod on a node. spec has its containers.
func (e *T) applyOn(n *lab.Node, name, spec string) {
	e.Helper()
	e.mustShell(fmt.Sprintf(`kubectl apply -f - <<'END'
{apiVersion: v1, kind: Pod, metadata: {name: %s},
 spec: {terminationGracePeriodSeconds: 0, nodeSelector: {kubernetes.io/hostname: %s}, %s}}
END`, name, n.Name(), spec))
}

// runningWith waits for a running pod with the label role, on the node if that is not nil. It returns the pod's name.
func (e *T) runningWith(role string, n *lab.Node) (name string) {
	e.Helper()
	e.eventually("a running pod of "+role, func() string {
		pods, err := e.Client.CoreV1().Pods(e.ns).List(e.ctx, metav1.ListOptions{LabelSelector: "role=" + role})
		require.NoError(e, err)
		for _, pod := range pods.Items {
			if pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp == nil &&
				(n == nil || pod.Spec.NodeName == n.Name()) {
				name = pod.Name
			}
		}
		return problemIf(name == "", "there is none")
	})
	return name
}

func (e *T) addressOn(pod, ifName string) string {
	e.Helper()
	found := regexp.MustCompile(`inet ([\d.]+)`).FindStringSubmatch(e.mustInPod(pod, "ip -4 address show dev "+ifName))
	require.NotNil(e, found)
	return found[1]
}

// waitPFMessage waits until the message of the node's PF matches, and returns the submatches.
func (e *T) waitPFMessage(n *lab.Node, pattern string) (found []string) {
	e.Helper()
	e.eventually("the PF of "+n.Name(), func() string {
		pfs := fmt.Sprintf("%+v", e.configStatus(n.Name()).PFs)
		found = regexp.MustCompile(pattern).FindStringSubmatch(pfs)
		return problemIf(found == nil, pfs)
	})
	return found
}

// TestRollingResize changes the number of VFs on two nodes, under a DaemonSet and a Deployment.
func TestRollingResize(t *testing.T) {
	e := startOnRelease(t)
	e.needsKubernetes("1.36", "limits for DRA devices")
	e.atEnd(func() { e.mustShell("kubectl delete daemonsets --all && kubectl uncordon -l kubernetes.io/hostname") })
	e.mustShell(createData)
	for kind, role := range map[string]string{"DaemonSet": "daemon", "Deployment": "app"} {
		e.mustShell(fmt.Sprintf(`kubectl apply -f - <<'END'
{apiVersion: apps/v1, kind: %s, metadata: {name: %s}, spec: {selector: {matchLabels: {role: %[2]s}},
 template: {metadata: {labels: {role: %[2]s}}, spec: {terminationGracePeriodSeconds: 0, containers: [%s]}}}}
END`, kind, role, limited("app", "data: 1", sleeps)))
	}
	first, second := e.nodes[0], e.nodes[1]
	if e.podNode(e.runningWith("app", nil)).Name() != first.Name() {
		first, second = second, first
	}
	e.runningWith("daemon", first)
	e.runningWith("daemon", second)

	e.mustShell(`kubectl patch ndnet data --type=merge -p '{"spec": {"device": {"sriov": {"vfCount": 6, "resize": "WhenFree"}}}}'`)
	for _, n := range e.nodes {
		e.waitPFMessage(n, "waits for a drain.*pod default/"+e.runningWith("daemon", n))
	}
	e.waitForOutput("kubectl ndev describe data -o wide", "waits for a drain")
	e.resizeByDrain(first, second)
	e.resizeByDrain(second, first)
}

// resizeByDrain follows the manual on one node. The other node starts pods meanwhile, and loses no ping.
func (e *T) resizeByDrain(n, other *lab.Node) {
	pinger := "pinger-" + other.Name()
	peer := e.runningWith("daemon", other)
	fresh := "new-" + other.Name()
	target := e.addressOn(peer, "data")
	e.applyOn(other, pinger, "containers: ["+limited("app", "data: 1",
		fmt.Sprintf("until ping -c 1 -W 1 %s; do sleep 1; done; exec ping -i 0.2 %[1]s >/tmp/log", target))+"]")
	e.waitRunning(pinger)
	e.waitInPod(pinger, "grep -q seq= /tmp/log")

	e.mustShell("kubectl drain " + n.Name() + " --ignore-daemonsets --pod-selector role --timeout=3m")
	e.runningWith("app", other)
	named := e.waitPFMessage(n, `waits for 1 in use \(VF \d: pod default/(daemon-\w+)\)`)[1]
	e.waitForOutput("kubectl ndev describe data -o wide", "default/"+named+")")
	e.mustShell("kubectl delete pod " + named)
	e.applyOn(other, fresh, "containers: ["+limited("app", "data: 1", sleeps)+"]")
	e.waitRunning(fresh)
	e.waitPFState(n, v2alpha1.PFConfigured, 6)
	e.mustShell("kubectl uncordon " + n.Name())
	e.waitReachable(e.runningWith("daemon", n), target)

	// The replies are numbered from 0. Two more of them show that the ping has outlasted the change.
	var replies, last int
	_, err := fmt.Sscan(e.mustInPod(pinger, `n=$(grep -c seq= /tmp/log)
until [ $(grep -c seq= /tmp/log) -gt $((n+1)) ]; do sleep 1; done
sed -n 's/.*seq=\([0-9]*\).*/\1/p' /tmp/log | sort -nu >/tmp/seen; wc -l </tmp/seen; tail -n 1 /tmp/seen`), &replies, &last)
	require.NoError(e, err)
	require.Equal(e, last+1, replies, "pings on %s", other.Name())
	e.deletePods(pinger, fresh)
}

// TestLimitsOfVFs asks for VFs as the user of a device plugin does, and then changes their network.
func TestLimitsOfVFs(t *testing.T) {
	e := startOnRelease(t)
	e.needsKubernetes("1.36", "limits for DRA devices")
	e.needsCDI()
	e.mustShell(createData + fmt.Sprintf(`
kubectl apply -f - <<'END'
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: vfio}
spec:
  extendedResourceName: networkdriver.cilium.io/vfio
  selectors: [{cel: {expression: 'device.driver == "%[1]s"'}}]
  config: [{opaque: {driver: %[1]s, parameters: {network: data, driver: vfio-pci}}}]
END`, v2alpha1.DefaultDriverName))
	e.applyOn(e.nodes[0], "two", "containers: ["+limited("app", "data: 2", sleeps)+"]")
	e.applyOn(e.nodes[1], "peer", "containers: ["+limited("app", "data: 1", sleeps)+"]")
	const variable = "echo $PCIDEVICE_NETWORKDRIVER_CILIUM_IO_VFIO"
	e.applyOn(e.nodes[1], "dpdk", fmt.Sprintf("initContainers: [%s], containers: [%s, %s]", limited("init", "vfio: 2", variable),
		limited("a", "vfio: 1", variable+"; "+sleeps), limited("b", "vfio: 1", variable+"; "+sleeps)))
	e.waitRunning("two", "peer", "dpdk")
	for _, ifName := range []string{"data", "data-1"} {
		e.waitReachable("peer", e.addressOn("two", ifName))
	}
	logOf := func(container string) string {
		e.waitForOutput("kubectl logs dpdk -c "+container, "0000:")
		return strings.TrimSpace(e.mustShell("kubectl logs dpdk -c " + container))
	}
	require.ElementsMatch(e, []string{logOf("a"), logOf("b")}, strings.Split(logOf("init"), ","))

	e.mustShell(`kubectl patch ndnet data --type=merge -p '{"spec": {"vlan": 305}}'`)
	for _, command := range []string{"pod two", "describe data"} {
		require.Contains(e, e.mustShell("kubectl ndev "+command+" -o wide"), "it is in VLAN 304, but the network is now in VLAN 305")
	}
}

// TestSecondDay changes a network and a Node under a pod that has a limit in each of two containers.
func TestSecondDay(t *testing.T) {
	e := chartOnNamespaces(t, 2)
	e.mustShell("kubectl ndev create data --macvlan ens1f0 --subnet 10.34.0.0/24 --range 10.34.0.10-10.34.0.99")
	n := e.nodes[0]
	one := limited("app", "data: 1", sleeps)
	e.applyOn(n, "two", "containers: ["+one+", "+limited("sidecar", "data: 1", sleeps)+"]")
	e.applyOn(e.nodes[1], "peer", "containers: ["+one+"]")
	e.waitRunning("two", "peer")
	for _, ifName := range []string{"data", "data-1"} {
		e.waitReachable("peer", e.addressOn("two", ifName))
	}
	require.Contains(e, e.mustInPod("two", "ip route get "+e.addressOn("peer", "data")), "dev data ")
	e.waitForOutput("kubectl ndev pod two", "Nothing is missing")

	e.mustShell(`kubectl patch ndnet data --type=merge -p '{"spec": {"mtu": 1400}}'`)
	for _, command := range []string{"pod two", "describe data"} {
		require.Contains(e, e.mustShell("kubectl ndev "+command+" -o wide"), "its mtu is unset, but the network's is now 1400")
	}

	nodes := e.Client.CoreV1().Nodes()
	node, err := nodes.Get(e.ctx, n.Name(), metav1.GetOptions{})
	require.NoError(e, err)
	require.NoError(e, nodes.Delete(e.ctx, n.Name(), metav1.DeleteOptions{}))
	e.eventually("the slices of the deleted Node", func() string { return problemIf(len(e.slices(n.Name())) > 0, "they exist") })
	node.UID = ""
	node.ResourceVersion = ""
	_, err = nodes.Create(e.ctx, node, metav1.CreateOptions{})
	require.NoError(e, err)
	e.applyOn(n, "next", "containers: ["+one+"]")
	e.waitRunning("next")
	e.waitReachable("next", e.addressOn("two", "data-1"))
}
