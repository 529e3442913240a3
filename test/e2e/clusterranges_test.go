// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// withoutClusterCIDRs overrides the value that the tests' releases have in common.
const withoutClusterCIDRs = "clusterCIDRs=null"

func TestClusterRanges(t *testing.T) {
	chartOnNamespaces(t, 2, withoutClusterCIDRs).testClusterRanges()
}

func TestClusterRangesOnNode(t *testing.T) {
	e := startOnRelease(t)
	// With --reuse-values, null would keep the former value.
	e.mustShell("helm upgrade network-driver " + chartDir + " -n kube-system --reuse-values --set-json clusterCIDRs=[]" +
		rolledOut)
	e.atEnd(func() { e.setValues(clusterCIDRs) })
	e.testClusterRanges()
}

func (e *T) testClusterRanges() {
	e.mustShell("kubectl ndev create lan --subnet 10.88.0.0/24 --range 10.88.0.150-10.88.0.159 --gateway 10.88.0.1")
	e.runSteps([]step{
		{"DefaultRoute", (*T).moveDefaultRoute}, {"LoadBalancer", (*T).reachOwnBalancer},
		{"Overlap", (*T).overlapPodRange}, {"AgentRestarts", (*T).keepRangesWithoutOperator},
		{"LaterNode", (*T).reachLaterNode}, {"Calico", (*T).followCalico},
	})
	e.deletePods("outside", "far")
}

// outsideClass is that of "Default route" in routes-and-eth0.md.
const outsideClass = `kubectl apply -f - <<'END'
{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: outside}, spec: {
  extendedResourceName: networkdriver.cilium.io/outside,
  selectors: [{cel: {expression: 'device.attributes[device.driver].pool == "macvlan-default"'}}],
  config: [{opaque: {driver: networkdriver.cilium.io,
    parameters: {network: lan, podIfName: lan, routes: [{to: 0.0.0.0/0, preferred: true}]}}}]}}
END`

func (e *T) awaitRoute(pod, to, link string) {
	e.Helper()
	e.waitForOutputOf(pod, "ip route get "+to, "dev "+link)
}

func (e *T) moveDefaultRoute() {
	e.waitForOutput("kubectl ndev status || true", "pods 10.244.0.0/20; Services 10.96.", "nodes 10.88.0.0/24")
	require.NotContains(e, e.mustShell("kubectl ndev status || true"), "clusterCIDRs")
	e.mustShell(outsideClass)
	e.startLANPod("outside", "outside", "", "")
	e.startOn("far", e.nodes[1].Name())
	e.waitRunning("outside", "far")
	e.awaitRoute("outside", "198.51.100.1", "lan")
	e.awaitRoute("outside", "10.96.0.1", "eth0")
	far := e.getPod("far").Status.PodIP
	e.awaitRoute("outside", far, "eth0")
	e.waitReachable("outside", far)
}

// reachOwnBalancer has an address that appears after the pod. Like MetalLB, the node answers for it without having it.
func (e *T) reachOwnBalancer() {
	e.onNode(e.node, "ip route replace local "+balancer+" dev lo")
	defer e.onNode(e.node, "ip route delete local "+balancer+" dev lo")
	e.requireUnreachable("outside", balancer)
	e.mustShell(`kubectl create service loadbalancer web --tcp 80
kubectl patch service web --subresource=status -p '{"status":{"loadBalancer":{"ingress":[{"ip":"` + balancer + `"}]}}}'`)
	e.waitReachable("outside", balancer)
	e.mustShell("kubectl delete service web")
	e.awaitRoute("outside", balancer, "lan")
}

func (e *T) overlapPodRange() {
	const cause = "overlaps the cluster's pod range 10.244."
	const create = "kubectl ndev create clash --subnet 10.244.2.0/25 --range 10.244.2.100-10.244.2.109"
	e.requireRefusal(create, cause)
	e.mustShell(create + " --dry-run=client | kubectl apply -f -")
	e.waitForOutput(`kubectl get ndnet clash -o jsonpath='{.status.conditions[?(@.type=="Serving")]}'`, cause, "False")
	e.requireRefusal("kubectl ndev status", cause)
	e.retryShell("kubectl ndev delete clash")

	// A network that has served goes on when a new node causes the overlap.
	e.mustShell(`kubectl ndev create clash --subnet 10.244.100.0/25 --range 10.244.100.100-10.244.100.109
kubectl create -f - <<'END'
{apiVersion: v1, kind: Node, metadata: {name: clashing}, spec: {podCIDRs: [10.244.100.0/24],
  taints: [{key: distant, effect: NoSchedule}]}}
END`)
	defer e.mustShell("kubectl delete node clashing")
	e.waitForOutput("kubectl get ndnet clash -o jsonpath={.status.conditions}", cause)
	e.startLANPod("clash", "clash", "", "")
	e.waitRunning("clash")
	e.waitForOutput("kubectl ndev pod clash || true", cause)
	e.requireRefusal("kubectl ndev status", cause)
	e.deletePods("clash")
	e.retryShell("kubectl ndev delete clash")
}

// calicoObjects have the shape of Calico's, which does not run here. The pool is wider than the Nodes' ranges.
const calicoObjects = `for names in "IPPool ippools" "BlockAffinity blockaffinities"; do set -- $names
kubectl apply -f - <<END
{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: $2.crd.projectcalico.org},
  spec: {group: crd.projectcalico.org, scope: Cluster, names: {kind: $1, plural: $2}, versions: [{name: v1, served: true,
    storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}
END
kubectl wait --for=condition=Established crd/$2.crd.projectcalico.org
done
kubectl apply -f - <<'END'
{apiVersion: crd.projectcalico.org/v1, kind: IPPool, metadata: {name: default}, spec: {cidr: 10.244.0.0/16}}
---
{apiVersion: crd.projectcalico.org/v1, kind: BlockAffinity, metadata: {name: node1},
  spec: {node: node1, cidr: 10.244.1.0/26, state: confirmed}}
END
kubectl -n kube-system rollout restart deployment/cilium-network-driver-operator`

// followCalico also has a DNS server's address on the node, as NodeLocal DNS does.
func (e *T) followCalico() {
	const dns, ofLaterNode = "169.254.25.10", "10.244.222.9"
	e.awaitRoute("outside", ofLaterNode, "lan")
	defer e.mustShell("kubectl delete crd ippools.crd.projectcalico.org blockaffinities.crd.projectcalico.org")
	e.mustShell(calicoObjects + rolledOut)
	e.awaitRoute("outside", ofLaterNode, "eth0")

	e.onNode(e.node, "ip address add "+dns+"/32 dev lo")
	defer e.onNode(e.node, "ip address delete "+dns+"/32 dev lo")
	e.startLANPod("second", "outside", "", "")
	e.waitRunning("second")
	e.awaitRoute("second", "198.51.100.1", "lan")
	e.awaitRoute("second", "10.96.0.1", "eth0")
	e.waitReachable("second", e.getPod("far").Status.PodIP)
	e.waitReachable("second", dns)
	e.deletePods("second")
}

func (e *T) keepRangesWithoutOperator() {
	const scale = "kubectl -n kube-system scale deployment/cilium-network-driver-operator --replicas="
	e.mustShell(scale + "0\nkubectl -n kube-system rollout restart daemonset/cilium-network-driver" + agentRolledOut)
	defer e.mustShell(scale + "1" + rolledOut)
	e.startLANPod("second", "outside", "", "")
	e.waitRunning("second")
	for _, pod := range []string{"outside", "second"} {
		e.awaitRoute(pod, e.getPod("far").Status.PodIP, "eth0")
	}
	e.deletePods("second")
}

func (e *T) reachLaterNode() {
	// This Node has no machine. Its ranges are outside those that the agents have.
	e.awaitRoute("outside", "10.244.200.9", "lan")
	e.mustShell(`kubectl create -f - <<'END'
{apiVersion: v1, kind: Node, metadata: {name: distant}, spec: {podCIDRs: [10.244.200.0/24],
  taints: [{key: distant, effect: NoSchedule}]}, status: {addresses: [{type: InternalIP, address: 192.0.2.7}]}}
END`)
	e.awaitRoute("outside", "10.244.200.9", "eth0")
	e.awaitRoute("outside", "192.0.2.7", "eth0")
	e.mustShell("kubectl delete node distant")

	later, err := e.AddNode(e.ctx)
	require.NoError(e, err)
	defer func() {
		require.NoError(e, later.Destroy(context.WithoutCancel(e.ctx)))
		e.mustShell(fmt.Sprintf("kubectl delete node %[1]s; kubectl delete pods -A --force --field-selector spec.nodeName=%[1]s",
			later.Name()))
	}()
	e.startOn("later", later.Name())
	e.waitRunning("later")
	address := e.getPod("later").Status.PodIP
	e.awaitRoute("outside", address, "eth0")
	e.waitReachable("outside", address)
}
