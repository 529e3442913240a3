// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// The tests of this file give pods ipvlan subinterfaces of mgmt0, the NIC with the node's address and default route.

const (
	dropNetRaw = "securityContext: {capabilities: {drop: [NET_RAW]}},"
	// The network has one address for allocation, which the route of [T.giveNodeAnIPvlan] covers.
	ipvlanAddress = "10.88.0.50"
	onNodesLAN    = " --subnet 10.88.0.0/24 --range " + ipvlanAddress + "-" + ipvlanAddress
	nodesGateway  = "10.88.0.1"
	podsLimit     = "resources: {limits: {networkdriver.cilium.io/%s: 1}},"
)

// TestIPvlanOnNodeNIC follows a user whose hypervisor allows one MAC address, and tries each way to take an address
// that the node needs.
func TestIPvlanOnNodeNIC(t *testing.T) {
	e := startOnRelease(t)
	e.filterMACsUntilEnd()
	e.Cleanup(func() { _, _ = e.node.Run(context.Background(), "ip route del 10.88.0.64/28") })
	e.runSteps([]step{{"MacvlanFails", (*T).failWithMacvlan}, {"IPvlanWorks", (*T).reachWithIPvlan}})
	e.runEach([]step{
		{"NodesOwnIPvlan", (*T).giveNodeAnIPvlan},
		{"NodeGetsAddress", (*T).giveNodeThePodsAddress},
		{"PrivilegedContainer", (*T).addNodesAddressInPod},
		{"ChosenAddresses", (*T).requestNeededAddresses},
		{"Leases", (*T).leaseOnNodeNIC},
		{"OpenPool", (*T).openPoolOnNodeNIC},
	})
}

// TestIPvlanBesideCilium has Cilium's programs on the parent.
func TestIPvlanBesideCilium(t *testing.T) {
	if os.Getenv(lab.PrimaryNetworkEnv) != lab.Cilium {
		t.Skip("the cluster needs Cilium; run make test-e2e AREA=" + t.Name())
	}
	e := on(t, cluster.Nodes()...)
	e.ns = metav1.NamespaceDefault
	e.inChart = true
	e.importImages(images)
	if !e.hasRelease() {
		e.installChart()
	}
	e.waitForText(func() string { return e.onNode(e.node, "find /sys/fs/bpf/cilium/devices") },
		"mgmt0/links/cil_from_netdev")
	e.filterMACsUntilEnd()
	e.runSteps([]step{
		{"MacvlanFails", (*T).failWithMacvlan}, {"IPvlanWorks", (*T).reachWithIPvlan},
		{"NodesOwnIPvlan", (*T).giveNodeAnIPvlan}, {"NodeGetsAddress", (*T).giveNodeThePodsAddress},
		{"PrivilegedContainer", (*T).addNodesAddressInPod},
	})
	e.deletePods("app", "web")
	e.mustShell("kubectl delete service web; kubectl ndev delete lan")
	e.waitNoNetworks()
}

func (e *T) filterMACsUntilEnd() {
	e.Cleanup(func() { require.NoError(e, e.node.DropForeignMACs(context.Background(), false)) })
	require.NoError(e, e.node.DropForeignMACs(e.ctx, true))
}

// startLANPod starts a pod of [lanPod] on a network. fields are those of its container.
func (e *T) startLANPod(pod, network, metadata, fields string) {
	e.mustShell(fmt.Sprintf(lanPod, pod, e.node.Name(), metadata, fmt.Sprintf(podsLimit, network)+fields))
}

func (e *T) requireReachedFromLAN(address string) { fixedSite{T: e}.pingFromLAN(address) }

func (e *T) failWithMacvlan() {
	e.mustShell("kubectl ndev create lan" + onNodesLAN)
	e.startLANPod("app", "lan", "", "")
	e.startOn("web", e.node.Name())
	e.waitRunning("app", "web")
	e.requireUnreachable("app", nodesGateway)
	require.NoError(e, e.node.DropForeignMACs(e.ctx, false))
	e.waitReachable("app", nodesGateway)
	require.NoError(e, e.node.DropForeignMACs(e.ctx, true))
	for _, nic := range []string{"default", "mgmt0"} {
		e.requireRefusal("kubectl ndev create other --dhcp --ipvlan "+nic, "for macvlan, which excludes ipvlan")
	}
	e.deletePods("app")
	e.retryShell("kubectl ndev delete lan")
}

func (e *T) reachWithIPvlan() {
	out := e.mustShell("kubectl ndev create lan --ipvlan default" + onNodesLAN)
	e.Log(out)
	require.Contains(e, out, "capabilities: {drop: [NET_RAW]}")
	e.startLANPod("app", "lan", "", dropNetRaw)
	e.waitRunning("app")
	e.Log(e.mustInPod("app", "ip -d address; ip rule; ip route show table all"))
	require.Contains(e, e.mustInPod("app", "ip -d link show lan"), "ipvlan")
	e.requireReachedFromLAN(ipvlanAddress)
	e.waitReachable("app", e.node.Address())
	require.Contains(e, e.mustInPod("app", "ip route get "+e.node.Address()), "dev eth0")
	e.onNode(e.node, "ping -c 1 -W 20 "+e.getPod("app").Status.PodIP)
	e.mustShell("kubectl expose pod web --port 80 --type NodePort")
	e.requireServices()
}

// requireServices reaches the API server's Service, and that of the pod web if the cluster has a proxy.
func (e *T) requireServices() {
	e.waitForOutputOf("app", httpGet("10.96.0.1", 443, "/"), "400 Bad Request")
	if os.Getenv(lab.KubeProxyEnv) == "" && os.Getenv(lab.PrimaryNetworkEnv) != lab.Cilium {
		return
	}
	service, err := e.Client.CoreV1().Services(e.ns).Get(e.ctx, "web", metav1.GetOptions{})
	require.NoError(e, err)
	e.waitForOutputOf("app", httpGet(service.Spec.ClusterIP, 80, "/"), "served")
	e.waitForOutputOf("app", httpGet(e.node.Address(), int(service.Spec.Ports[0].NodePort), "/"), "served")
}

func (e *T) giveNodeAnIPvlan() {
	defer func() { e.onNode(e.node, "ip link del pods") }()
	e.onNode(e.node, `ip link add pods link mgmt0 up type ipvlan mode l2
ip address add 10.88.0.47/32 dev pods
ip route add 10.88.0.48/28 dev pods`)
	e.deletePods("app")
	e.startLANPod("app", "lan", "", dropNetRaw)
	e.waitRunning("app")
	e.Log(e.mustInPod("app", "ip route get "+e.node.Address()))
	e.onNode(e.node, "ping -c 1 -W 20 "+ipvlanAddress)
	e.waitReachable("app", e.node.Address())
	e.requireServices()
}

const readyOfClaims = `kubectl get resourceclaims -o jsonpath='{..conditions[?(@.type=="Ready")].message}'`

func (e *T) giveNodeThePodsAddress() {
	e.onNode(e.node, "ip address add "+ipvlanAddress+"/32 dev mgmt0")
	e.waitForOutput(readyOfClaims, "address "+ipvlanAddress+" is the node's own", "remove the address or route")
	require.NotContains(e, e.mustInPod("app", "ip address"), ipvlanAddress)
	e.requireReachedFromLAN(ipvlanAddress)
	require.NotContains(e, e.mustShell("kubectl get ndnc -o jsonpath='{..problems}'"), "Degraded")
	e.Log(e.mustShell("kubectl ndev pod app || true"))

	e.onNode(e.node, "ip address del "+ipvlanAddress+"/32 dev mgmt0")
	e.waitForOutputOf("app", "ip address show lan", ipvlanAddress)
	e.requireReachedFromLAN(ipvlanAddress)
}

func (e *T) addNodesAddressInPod() {
	// The command must return while the node still has its traffic.
	e.mustInPod("app", "(sleep 2; ip address add "+e.node.Address()+"/24 dev lan) >/dev/null 2>&1 &")
	e.waitForEvent("app", "DeviceExpelled", "address "+e.node.Address()+" is the node's own")
	e.waitForOutputOf("app", "ip address show lan", ipvlanAddress)
	require.NotContains(e, e.mustInPod("app", "ip address"), e.node.Address())
}

func (e *T) requestNeededAddresses() {
	node := e.node.Address()
	e.onNode(e.node, "ip route add 10.88.0.64/28 dev lo")
	e.mustShell(fmt.Sprintf(`kubectl ndev set lan --static-range %s,%s,10.88.0.65
kubectl ndev create routed --ipvlan default --subnet 10.88.0.0/24 --range 10.88.0.66-10.88.0.79
kubectl apply -f - <<'END'
{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: inline}, spec: {
  extendedResourceName: networkdriver.cilium.io/inline, config: [{opaque: {driver: %[3]s,
  parameters: {vlan: 0, podIfName: lan, addresses: [%[1]s/24]}}}]}}
END`, nodesGateway, node, v2alpha1.DefaultDriverName))
	choose := func(address string) string {
		return "annotations: {lan.networkdriver.cilium.io/address: " + address + "}"
	}
	attempts := []struct{ pod, network, metadata, fields, refusal string }{
		{"node", "lan", choose(node), dropNetRaw, "is the node's own"},
		{"gateway", "lan", choose(nodesGateway), dropNetRaw, "is a gateway of the node"},
		{"elsewhere", "lan", choose("10.88.0.65"), dropNetRaw, "routes through another interface"},
		{"range", "routed", "", dropNetRaw, "the node needs every address"},
		{"class", "inline", "", dropNetRaw, "is a gateway of the node"},
		{"raw", "lan", "", "", "has NET_RAW"},
		{"admin", "lan", "", "securityContext: {capabilities: {add: [NET_ADMIN]}},", "has NET_ADMIN"},
	}
	var pods []string
	for _, a := range attempts {
		e.startLANPod(a.pod, a.network, a.metadata, a.fields)
		pods = append(pods, a.pod)
	}
	for _, a := range attempts {
		e.waitForEvent(a.pod, a.refusal)
		require.False(e, e.isRunning(a.pod))
	}
	e.requireReachedFromLAN(node)
	e.deletePods(pods...)
}

func (e *T) leaseOnNodeNIC() {
	e.mustShell("kubectl ndev create leased --ipvlan default --dhcp --interface lan")
	mac := strings.TrimSpace(e.onNode(e.node, "cat /sys/class/net/mgmt0/address"))
	withServer := func(run func(), options ...string) {
		server, err := e.StartLANServer(e.TempDir(), options...)
		require.NoError(e, err)
		defer func() { e.Log(server.Log()); require.NoError(e, server.Stop()) }()
		run()
	}
	withServer(func() {
		e.startLANPod("first", "leased", "", dropNetRaw)
		e.waitForEvent("first", "an address of the node", "use a network with a range")
	}, "--dhcp-ignore-clid", "--dhcp-host="+mac+","+e.node.Address())
	withServer(func() {
		e.waitRunning("first")
		e.startLANPod("second", "leased", "", dropNetRaw)
		e.waitForEvent("second", "an address of another pod of the node", "use a network with a range")
		e.requireReachedFromLAN(e.leaseOf("first"))
		e.deletePods("first", "second")
	}, "--dhcp-ignore-clid")
	withServer(func() {
		e.startLANPod("third", "leased", "", dropNetRaw)
		e.startLANPod("fourth", "leased", "", dropNetRaw)
		e.waitRunning("third", "fourth")
		e.requireReachedFromLAN(e.leaseOf("third"))
		e.waitReachable("third", e.leaseOf("fourth"))
	})
}

func (e *T) openPoolOnNodeNIC() {
	set := func(field, value string) {
		e.mustShell(applying(fmt.Sprintf(`{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverClusterConfig,
  metadata: {name: own}, spec: {spec: {deviceManagerConfigs: {ipvlan: {enabled: true, parents: [{ifName: default}]}},
  pools: [{name: ipvlan-default, filter: {deviceManagers: [ipvlan], parentIfNames: [default]}, %s: %s}]}}}
`, field, value)))
	}
	set("claims", "Any")
	e.waitDegraded(e.node.Name(), "its claims may choose any address")
	e.requireReachedFromLAN(ipvlanAddress)
	set("claims", "NetworkOnly")
	e.waitForOutput("kubectl get ndnc "+e.node.Name()+" -o yaml", "all of the configuration is applied")
	e.mustShell("kubectl delete service/web ndcc/own")
}
