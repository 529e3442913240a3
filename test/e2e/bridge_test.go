// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/internal/multus"
	"github.com/cilium/networkdriver/test/docs"
	"github.com/cilium/networkdriver/test/lab"
)

const (
	bridgeFiles      = "test/e2e/testdata/bridge/"
	applyBridgedPods = "kubectl apply -f " + bridgeFiles + "pods.yaml"
)

// TestLongBridge runs workloads that are written for Multus on the bridges of two nodes, without a convert step.
func TestLongBridge(t *testing.T) {
	e := startWithoutDriver(t)
	e.atEnd(func() {
		e.mustShell(`helm uninstall app --ignore-not-found
kubectl delete pods --all --timeout=2m
kubectl delete ndcc --all
kubectl delete --ignore-not-found crd network-attachment-definitions.k8s.cni.cncf.io
kubectl label namespace default nads-`)
		for _, n := range e.nodes {
			e.onNode(n, "ip link delete br0")
		}
	})
	for _, n := range e.nodes {
		e.onNode(n, `ip link add br0 type bridge vlan_filtering 1 && ip link set br0 addrgenmode none &&
ip link set `+lab.Uplink+` up master br0 && ip link set br0 up && bridge vlan add dev `+lab.Uplink+` vid 10-20`)
	}
	e.followLiveNADsPage()
	idle := e.networks()
	e.startBridgedPods()
	e.runSteps([]step{{"Pods", (*T).checkBridgedPods}})
	e.runSteps([]step{
		{"Install", func(e *T) { e.releaseInVLAN(10, "blue", "red") }},
		{"Upgrade", func(e *T) { e.releaseInVLAN(20, "red", "blue") }},
	})
	e.runSteps([]step{
		{"KilledAgent", func(e *T) {
			e.killAgentOfBridge()
			e.mustShell("helm uninstall app")
			for _, n := range e.nodes {
				e.requireRestored(n, idle[n.Name()])
			}
		}},
	})
}

func (e *T) followLiveNADsPage() {
	blocks, err := docs.Blocks(repository)
	require.NoError(e, err)
	for _, b := range blocks {
		switch {
		case b.File != "Documentation/live-nads.md":
		case b.Lang == docs.Shell:
			e.mustShell("kubectl apply -f " + bridgeFiles + "cluster.yaml\n" + b.Text)
		default:
			e.mustShell(`helm install network-driver "$CHART" -n kube-system --set networkDriver.enabled=true` +
				" -f - <<END\n" + b.Text + "\nEND" + rolledOut)
		}
	}
	e.mustShell("kubectl apply -f " + bridgeFiles + "networks.yaml")
	for _, pool := range []string{"bridged", "local", "nic"} {
		e.waitDevices("node2", pool, 1)
	}
}

func (e *T) startBridgedPods() {
	e.eventually("the webhook", func() string {
		if out, err := e.Shell(e.ctx, repository, applyBridgedPods, nil); err != nil {
			return fmt.Sprint(out, e.events("blue"), e.events("local"), e.events("nic"))
		}
		return ""
	})
	e.waitRunning("blue", "red")
}

func (e *T) checkBridgedPods() {
	ready := e.mustShell("kubectl wait --for=condition=Ready --timeout=1m pod/blue -o yaml")
	assert.Contains(e, ready, multus.NetworkStatusAnnotation)
	assert.NotContains(e, ready, "nodeAffinity", "a pod on shared parents keeps its nodeName")
	assert.NotContains(e, fmt.Sprint(e.events("blue"), e.events("red")), "FailedResourceClaimCreation")
	assert.Contains(e, e.mustInPod("red", "cat /proc/1/environ"), "PCIDEVICE_EXAMPLE_COM_NIC=0000:")
	e.Log(e.mustShell(applyBridgedPods + "; kubectl get events --sort-by=.metadata.creationTimestamp"))
	e.requireUnreachable("blue", e.reportedAddress("red", "default/red"))
}

// releaseInVLAN installs or upgrades a release on the first node. Its pod must reach only one pod of the second node.
func (e *T) releaseInVLAN(vlan int, inside, outside string) {
	address := fmt.Sprint("10.77.50.1", vlan)
	e.mustShell(fmt.Sprintf(`helm upgrade --install app %srelease --set vlan=%d,address=%s
kubectl rollout status deployment/app --timeout=3m`, bridgeFiles, vlan, address))
	e.waitReachable(inside, address)
	e.requireUnreachable(outside, address)
}

// killAgentOfBridge kills the second node's agent. One pod disappears before a new agent starts, and one afterwards.
func (e *T) killAgentOfBridge() {
	n := e.nodes[1]
	_, id, _ := strings.Cut(e.agentPods()[n.Name()].Status.ContainerStatuses[0].ContainerID, "://")
	pid := e.onNode(n, "cat /run/containerd/io.containerd.runtime.v2.task/k8s.io/"+id+"/init.pid")
	e.onNode(n, "kill -STOP "+pid)
	e.mustShell("kubectl delete pod blue --force --grace-period=0")
	e.onNode(n, "kill -KILL "+pid+" && ip link show br-local")
	e.eventually("the created bridge", func() string { return e.onNode(n, "ip link | grep br-local || true") })
	e.waitReachable("red", "10.77.50.120")
	e.deletePods("red")
}
