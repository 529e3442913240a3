// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/test/docs"
	"github.com/cilium/networkdriver/test/lab"
)

const (
	bridgeFiles      = "test/e2e/testdata/bridge/"
	applyBridgedPods = "kubectl apply -f " + bridgeFiles + "pods.yaml"
)

// TestBridge runs workloads that are written for Multus on the bridges of two nodes, without a convert step.
func TestBridge(t *testing.T) {
	e := startOnRelease(t)
	e.atEnd(func() {
		e.mustShell(`helm uninstall app --ignore-not-found
kubectl delete pods,net-attach-def --all --timeout=2m
kubectl label namespace default nads-`)
		e.deleteObjects()
		e.setValues("multusAnnotations.nads.namespaceSelector=", "multusAnnotations.nads.installCRD=false")
		e.mustShell("kubectl delete --ignore-not-found crd network-attachment-definitions.k8s.cni.cncf.io")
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
		case b.File != "Documentation/migration/live-nads.md":
		case b.Lang == docs.Shell:
			e.mustShell("kubectl apply -f " + bridgeFiles + "cluster.yaml\n" + b.Text)
		default:
			e.mustShell(`helm upgrade network-driver "$CHART" -n kube-system --reuse-values` +
				" -f - <<END\n" + b.Text + "\nEND" + rolledOut)
		}
	}
	e.mustShell("kubectl apply -f " + bridgeFiles + "networks.yaml")
	for _, pool := range []string{"bridged", "local", "nic"} {
		e.waitDevices("node2", pool, 1)
	}
}

func (e *T) startBridgedPods() {
	e.retryShell(applyBridgedPods)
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
	pid := e.onNode(n, "echo "+pidOf(containerOf(e.agentPods()[n.Name()])))
	e.onNode(n, "kill -STOP "+pid)
	e.mustShell("kubectl delete pod blue --force --grace-period=0")
	e.onNode(n, "kill -KILL "+pid+" && ip link show br-local")
	e.eventually("the created bridge", func() string { return e.onNode(n, "ip link | grep br-local || true") })
	e.waitReachable("red", "10.77.50.120")
	e.deletePods("red")
}

// TestBridgeLinks covers bridge ports that have a carrier and could yet pass no traffic.
func TestBridgeLinks(t *testing.T) {
	e := daemonsOnNamespaces(t, 1)
	e.class("bridged", "bridged")
	e.runEach([]step{{"BridgeAsGateway", (*T).testBridgeAsGateway}, {"SpanningTree", (*T).testSpanningTree}})
}

// publishBridge creates the bridge br0 with a script, and removes it after the pods.
func (e *T) publishBridge(script string, pods ...string) {
	e.onNode(e.node, script)
	e.atEnd(func() {
		e.deletePods(pods...)
		e.waitNoAllocations(e.node)
		e.onNode(e.node, "ip link delete br0")
	})
	e.configure(e.node.Name(), v2alpha1.CiliumNetworkDriverNodeConfigSpec{
		DeviceManagerConfigs: &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{
			Bridge: &v2alpha1.BridgeDeviceManagerConfig{Enabled: true, Parents: []v2alpha1.BridgeParent{{IfName: "br0"}}},
		},
		Pools: []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{
			PoolName: "bridged", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{DeviceManagers: []string{"bridge"}},
		}},
	})
}

// testBridgeAsGateway adds and deletes pods on a bridge that takes its MAC address from its ports.
func (e *T) testBridgeAsGateway() {
	const gateway, state = "10.77.13.1", "cat /sys/class/net/br0/address /sys/class/net/br0/mtu"
	pods := []string{"first", "second", "third"}
	e.publishBridge("ip link add br0 up type bridge && ip address add "+gateway+"/24 dev br0", pods...)
	var before string
	for i, pod := range pods {
		e.template(pod, e.one("bridged"),
			config(fmt.Sprintf(`{"podIfName": "net1", "mtu": %d, "addresses": ["10.77.13.1%d/24"]}`, 1500-100*i, i)))
		e.pod(pod, e.node.Name(), pod)
		e.waitRunning(pod)
		e.waitReachable(pod, gateway)
		if i == 0 {
			before = e.onNode(e.node, state)
			require.True(e, strings.HasPrefix(before, "fe:ff:"), "the bridge must have a port's address: %s", before)
		}
		require.Equal(e, before, e.onNode(e.node, state))
	}
	for _, pod := range pods[:2] {
		e.deletePods(pod)
		require.Equal(e, before, e.onNode(e.node, state))
		e.mustInPod("third", "ping -c 1 -W 5 "+gateway)
	}
}

// testSpanningTree starts a pod with DHCP on a bridge with the default forward delay.
func (e *T) testSpanningTree() {
	server, err := e.StartDHCPServer(e.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(server)
	e.publishBridge("ip link add br0 up type bridge stp_state 1 && ip link set "+lab.Uplink+" up master br0", "leased")
	e.network("lan", `{namespaceSelector: {}, dhcp: {}}`)
	e.networkTemplate("lan", "bridged", "lan", `{"network": %q, "podIfName": "net1"}`)
	e.customPod("leased", e.node.Name(), "lan", withRestarts)
	e.waitRunning("leased")
	e.mustInPod("leased", "ping -c 1 -W 5 "+lab.DHCPServerAddress)
	e.requireCleanStart("leased")
	require.NotRegexp(e, "Unhealthy|NoCarrier", fmt.Sprint(e.events("leased")))
}
