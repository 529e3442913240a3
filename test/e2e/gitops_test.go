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
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cilium/networkdriver/test/lab"
)

const filesPage = "Documentation/configuration/networks.md"

// startPodsOfNetwork starts a pod with the network's limit and one with its template, and returns the second's address.
func (e *T) startPodsOfNetwork(network string) (address string) {
	e.Helper()
	e.needsKubernetes("1.36", "has no extended resources for DRA")
	e.mustShell("kubectl wait --timeout=3m --for=jsonpath='{.status.servingNodes}'=2 ndcc/all-nodes ndnet/" + network +
		"\nkubectl wait --timeout=1m --for=condition=ClassReady ndnet/" + network)
	limited := e.podObject("by-limit", e.nodes[0].Name())
	limited.Spec.Containers[0].SecurityContext = nil
	limited.Spec.Containers[0].Resources.Limits = corev1.ResourceList{
		corev1.ResourceName(driverName + "/" + network): resource.MustParse("1"),
	}
	e.createPod(limited)
	e.customPod("by-template", e.nodes[1].Name(), network,
		func(p *corev1.Pod) { p.Spec.Containers[0].SecurityContext = nil })
	e.waitRunning("by-limit", "by-template")
	address = regexp.MustCompile(`10\.30\.0\.\d+`).FindString(e.mustInPod("by-template", "ip -4 address show "+network))
	e.waitReachable("by-limit", address)
	return address
}

// TestNetworkFromGit follows a network and its status through a typo, a failed link, an edit and its pruning.
func TestNetworkFromGit(t *testing.T) {
	e := chartOnNamespaces(t, 2)
	applyConfig := func(parent string) {
		e.mustShell(applying(fmt.Sprintf(`apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverClusterConfig
metadata: {name: all-nodes}
spec:
  spec:
    deviceManagerConfigs: {macvlan: {enabled: true, parents: [{ifName: %s}]}}
    pools: [{name: sriov-pool, claims: NetworkOnly, podCapabilities: NetRaw, filter: {parentIfNames: [%[1]s]}}]
`, parent)))
	}
	const serving = `kubectl get ndnet/backup -o jsonpath='{.status.conditions[?(@.type=="Serving")].message}'`
	e.mustShell(applying(strings.Replace(e.pageBlock(filesPage, "name: backup"), "  vlan: 300\n", "", 1)))
	e.waitForOutput(serving, "no config has the pool sriov-pool")
	applyConfig("nope0")
	e.mustShell("kubectl wait --timeout=2m --for=condition=Stalled ndcc/all-nodes ndnet/backup")
	e.waitForOutput(serving, "0 of 2 nodes", "nope0 is not an interface of the node")

	applyConfig(lab.Uplink)
	address := e.startPodsOfNetwork("backup")
	require.NotRegexp(e, "Stalled|Reconciling", e.mustShell("kubectl get ndcc,ndnet -o jsonpath='{..conditions[*].type}'"))
	e.onNode(e.nodes[0], "ip link set "+lab.Uplink+" down")
	e.waitForOutput(serving, "1 of 2 nodes", "pool sriov-pool has no healthy device")
	e.onNode(e.nodes[0], "ip link set "+lab.Uplink+" up")
	e.waitForOutput(serving, "2 of 2 nodes")

	e.Log("Running pods keep their devices while the template is recreated, and when the network is pruned.")
	e.mustShell(`kubectl patch ndnet backup --type=merge -p '{"spec": {"pools": null, "rails": [{"pool": "sriov-pool"}]}}'`)
	e.waitForOutput("kubectl get resourceclaimtemplate backup -o yaml", `pool == "sriov-pool"`)
	e.waitReachable("by-limit", address)
	e.mustShell("kubectl delete ndnet backup")
	e.waitForOutput("kubectl get deviceclasses,resourceclaimtemplates -A 2>&1", "No resources found")
	e.waitReachable("by-limit", address)
	e.deletePodsAndWaitForRelease("by-limit", "by-template")
}

// TestLANFromGit starts the README's pod, which drops no capability, on the manual's recipe.
func TestLANFromGit(t *testing.T) {
	e := chartOnNamespaces(t, 1)
	server, err := e.StartLANServer(e.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(server)
	e.mustShell(applying(e.pageBlock(filesPage, "name: lan")))
	e.mustShell("kubectl wait --timeout=1m --for=condition=ClassReady ndnet/lan")
	e.mustShell(applying(e.readmeBlock("kind: Pod")))
	e.waitRunning("app")
	e.leaseOf("app")
}

// TestVFsFromGit applies the manual's files as they are.
func TestVFsFromGit(t *testing.T) {
	e := startOnRelease(t)
	e.mustShell(applying(e.pageBlock(filesPage, "name: all-nodes") + "---\n" + e.pageBlock(filesPage, "name: backup")))
	e.atEnd(func() { e.mustShell("kubectl delete ndnet backup userplane --ignore-not-found") })
	e.startPodsOfNetwork("backup")
	require.Contains(e, e.onNode(e.nodes[0], "ip link show "+lab.Uplink), "vlan 300")

	e.onNode(e.nodes[0], "modprobe vfio-pci")
	e.mustShell("sed '/^---/,$d' examples/dpdk.yaml | kubectl apply -f -") // Only its network.
	e.unprivilegedPod("dpdk", e.nodes[0].Name(), "userplane", lab.TestImage, "exec sleep 1000000")
	e.waitRunning("dpdk")
	e.mustInPod("dpdk", "ls /dev/vfio/vfio /dev/vfio/[0-9]*")
	require.Contains(e, e.onNode(e.nodes[0], "ip link show "+lab.Uplink), "vlan 200")
	e.deletePodsAndWaitForRelease("by-limit", "by-template", "dpdk")
}
