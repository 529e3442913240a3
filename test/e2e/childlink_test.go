// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// subinterfaceSpec publishes subinterfaces of the node's NIC or bond in the pool "shared".
func subinterfaceSpec(managers v2alpha1.CiliumNetworkDriverDeviceManagerConfig) v2alpha1.CiliumNetworkDriverNodeConfigSpec {
	return v2alpha1.CiliumNetworkDriverNodeConfigSpec{
		DeviceManagerConfigs: &managers,
		Pools: []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{
			PoolName: "shared", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{ParentIfNames: []string{lab.Uplink, "bond0"}},
		}},
	}
}

// startWithPlainPFs is startOnAllNodes for nodes without VFs. A PF that has VFs is not published as a physical NIC, and
// QEMU does not deliver tagged frames to it.
func startWithPlainPFs(t *testing.T) *T {
	t.Helper()
	e := startOnAllNodes(t)
	for _, n := range e.nodes {
		e.removeVFs(n)
	}
	return e
}

// waitSubinterfaces waits until the node publishes a parent NIC with the given number of subinterfaces. That is one
// device, or one device per subinterface if Kubernetes does not support consumable capacity.
func (e *T) waitSubinterfaces(n *lab.Node, links int) {
	e.Helper()
	if e.hasKubernetes("1.36.0") {
		links = 1
	}
	e.waitDevices(n.Name(), "shared", links)
}

// TestSharedNIC attaches macvlan subinterfaces, tagged and untagged, and then ipvlan subinterfaces to pods on two
// nodes. The pods reach each other across the nodes. A pod that exceeds the parent's capacity waits until another pod
// is force-deleted. Afterwards the parent NICs are unchanged.
func TestSharedNIC(t *testing.T) {
	e := startWithPlainPFs(t)
	e.checkRestoredAtEnd()
	e.class("shared", "shared")
	e.template("plain", e.one("shared"), config(`{"podIfName": "net0"}`))
	e.template("tagged", e.one("shared"), config(`{"podIfName": "net0", "vlan": 1001}`))

	for _, n := range e.Nodes() {
		e.configure(n.Name(), subinterfaceSpec(v2alpha1.CiliumNetworkDriverDeviceManagerConfig{Macvlan: &v2alpha1.MacvlanDeviceManagerConfig{
			Enabled: true, Parents: []v2alpha1.MacvlanParent{{IfName: lab.Uplink, Mode: "bridge", Links: 2}},
		}}))
		e.waitSubinterfaces(n, 2)
	}
	e.pod("a1", "node1", "plain")
	e.pod("a2", "node2", "plain")
	// Start the pods in two batches. The scheduler counts a share twice while it writes the allocation, and retries a
	// pod that it rejected only after five minutes.
	e.waitRunning("a1", "a2")
	e.pod("b1", "node1", "tagged")
	e.pod("b2", "node2", "tagged")
	e.waitRunning("b1", "b2")
	for pod, ip := range map[string]string{"a1": "10.79.0.1", "a2": "10.79.0.2", "b1": "10.79.0.3", "b2": "10.79.0.4"} {
		require.Contains(e, e.mustInPod(pod, "ip -d link show net0"), "macvlan")
		e.mustInPod(pod, "ip addr add "+ip+"/24 dev net0")
	}
	e.waitReachable("a1", "10.79.0.2")
	e.waitReachable("b1", "10.79.0.4")
	e.requireUnreachable("a1", "10.79.0.4")
	e.onNode(e.Node("node1"), "ip link show dev "+lab.Uplink+".1001")

	e.pod("c1", "node1", "plain")
	e.waitForEvent("c1", "FailedScheduling", "cannot allocate all claims")
	force := metav1.DeleteOptions{GracePeriodSeconds: new(int64(0))}
	require.NoError(e, e.Client.CoreV1().Pods(e.ns).Delete(e.ctx, "b1", force))
	e.waitRunning("c1")
	e.deletePods("a1", "a2", "b1", "b2", "c1")
	for _, n := range e.Nodes() {
		e.waitNoAllocations(n)
		require.Empty(e, e.onNode(n, "ip -o link show type macvlan; ip -o link show type vlan"))
	}

	for _, n := range e.Nodes() {
		e.configure(n.Name(), subinterfaceSpec(v2alpha1.CiliumNetworkDriverDeviceManagerConfig{IPvlan: &v2alpha1.IPvlanDeviceManagerConfig{
			Enabled: true, Parents: []v2alpha1.IPvlanParent{{IfName: lab.Uplink, Mode: "L2", Links: 2}},
		}}))
		e.waitForText(func() string { return fmt.Sprint(slices.Collect(maps.Keys(devices(e.slices(n.Name()))))) }, "ipvlan-"+lab.Uplink)
	}
	e.pod("d1", "node1", "plain")
	e.pod("d2", "node2", "plain")
	e.waitRunning("d1", "d2")
	require.Contains(e, e.mustInPod("d1", "ip -d link show net0"), "ipvlan")
	e.mustInPod("d1", "ip addr add 10.79.0.5/24 dev net0")
	e.mustInPod("d2", "ip addr add 10.79.0.6/24 dev net0")
	e.waitReachable("d1", "10.79.0.6")
}

// TestFullNICs fills a bond on one node with 20 macvlan pods, and a PF on the other node with 20 ipvlan pods, all
// in one network. Each pod exchanges pings with a pod on the other node, and one more pod cannot be scheduled. The
// agents are killed while the pods start, and are down while the pods are force-deleted. Nothing may remain on the bond
// or the PF.
func TestFullNICs(t *testing.T) {
	const links = 20
	e := startWithPlainPFs(t)
	one, two := e.nodes[0], e.nodes[1]
	e.atEnd(func() { e.onNode(one, removeBond) })
	e.onNode(one, "set -e; "+makeBond)
	e.checkRestoredAtEnd()
	// A leaked subinterface would show as a MAC address in the parent's address filter.
	filters := func() string {
		return e.onNode(one, "bridge fdb show dev bond0 | grep -v ^33:33 | sort") + e.onNode(two, "bridge fdb show dev "+lab.Uplink+" | grep -v ^33:33 | sort")
	}
	before := filters()
	e.configure(one.Name(), subinterfaceSpec(v2alpha1.CiliumNetworkDriverDeviceManagerConfig{Macvlan: &v2alpha1.MacvlanDeviceManagerConfig{
		Enabled: true, Parents: []v2alpha1.MacvlanParent{{IfName: "bond0", Mode: "bridge", Links: links}},
	}}))
	e.configure(two.Name(), subinterfaceSpec(v2alpha1.CiliumNetworkDriverDeviceManagerConfig{IPvlan: &v2alpha1.IPvlanDeviceManagerConfig{
		Enabled: true, Parents: []v2alpha1.IPvlanParent{{IfName: lab.Uplink, Mode: "L2", Links: links}},
	}}))
	e.class("shared", "shared")
	e.network("lan", `{namespaceSelector: {}, vlan: 1001, subnets: [{cidr: 10.79.1.0/24}]}`)
	e.networkTemplate("lan", "shared", "lan", `{"network": %q, "podIfName": "net0"}`)

	began := time.Now()
	var pods []string
	for i := range links {
		for _, n := range e.nodes {
			pods = append(pods, e.pod(fmt.Sprint(n.Name(), "-", i), n.Name(), "lan").Name)
		}
		if i == links/2 {
			for _, n := range e.nodes {
				e.killAgent(n)
				e.startAgent(n)
			}
		}
		e.waitRunning(pods[max(0, len(pods)-8)]) // An emulated node cannot start more pods at once.
	}
	e.waitRunning(pods...)
	e.Logf("%d pods run after %s", len(pods), time.Since(began).Round(time.Second))
	addresses := e.addressesOf("lan")
	require.Len(e, addresses, len(pods))
	for pair := range slices.Chunk(pods, 2) {
		e.waitReachable(pair[0], addresses[pair[1]][0])
	}
	e.pod("too-many", "", "lan")
	e.waitForEvent("too-many", "FailedScheduling", "2 cannot allocate all claims")
	e.deletePods("too-many")

	for _, n := range e.nodes {
		e.killAgent(n)
	}
	e.deletePods(pods...)
	for _, n := range e.nodes {
		e.startAgent(n)
	}
	for _, n := range e.nodes {
		e.waitNoAllocations(n)
	}
	e.waitNoAddresses("lan")
	require.Equal(e, before, filters())
}

// TestSubinterfacePath changes what is below running ipvlan pods. The agent reports the administrator's VLAN
// interface, repairs its own, and lets a new mode wait.
func TestSubinterfacePath(t *testing.T) {
	e := reserveNode(t)
	n := e.node
	foreign := lab.Uplink + ".100"
	own := lab.Uplink + ".200"
	e.removeVFs(n)
	e.atEnd(func() { e.onNode(n, "ip link del "+foreign) })
	e.onNode(n, "ip link add "+foreign+" up link "+lab.Uplink+" type vlan id 100")
	e.checkRestoredAtEnd()
	setMode := func(mode string) {
		e.configure(n.Name(), subinterfaceSpec(v2alpha1.CiliumNetworkDriverDeviceManagerConfig{
			IPvlan: &v2alpha1.IPvlanDeviceManagerConfig{
				Enabled: true, Parents: []v2alpha1.IPvlanParent{{IfName: lab.Uplink, Mode: mode, Links: 8}},
			},
		}))
	}
	setMode("L2")
	e.class("shared", "shared")
	for name, vlan := range map[string]string{"plain": "0", "foreign": "100", "own": "200"} {
		e.template(name, e.one("shared"),
			config(`{"podIfName": "net0", "vlan": `+vlan+`}`))
		e.pod(name, n.Name(), name)
	}
	e.waitRunning("plain", "foreign", "own")

	e.onNode(n, "ip link set "+foreign+" down; ip link set "+own+" down")
	// Kubelet keeps one health for all shares of a parent, so only the claim can report a single VLAN.
	e.waitForClaimHealth("foreign", "PFDown")
	e.waitForEvent("foreign", "DeviceUnhealthy", foreign+" is down")
	e.eventually(own, func() string {
		return problemIf(e.onNode(n, "ip -o link show up dev "+own) == "", "is down")
	})
	e.onNode(n, "ip link set "+foreign+" up")
	e.waitForClaimHealth("foreign", "")

	setMode("L3")
	e.waitDegraded(n.Name(), "the change to ipvlan mode L3 is pending")
	e.pod("second", n.Name(), "plain")
	e.waitForEvent("second", "rules out ipvlan mode L3")
	require.NotContains(e, e.mustInPod("plain", "ip link show net0"), "NOARP")
}
