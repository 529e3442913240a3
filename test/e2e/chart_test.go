// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// TestChart tests the chart on two nodes: a change of values under running pods, the admission policies and the device
// map. [TestChartKinds] has the other kinds of devices.
func TestChart(t *testing.T) {
	e := startOnRelease(t, "networkPolicy.enabled=false")
	e.mustShell(applyExampleClasses)
	e.publishOnBothNodes()
	e.runSteps([]step{{"Upgrade", (*T).testValueChange}, {"Policies", (*T).testAdmissionPolicies}, {"Map", (*T).testDeviceMap}})
}

// exampleInterfaces maps example pods to their interfaces. Together they use a dummy link and more VFs than one node
// has.
var exampleInterfaces = map[string][]string{
	"dummy": {"net1"}, "two-vfs": {"left0", "right0"}, "app-a": {"sriov0"}, "app-b": {"sriov0"}, "app-c": {"sriov0"},
}

// testValueChange changes a Helm value while the example pods use devices on both nodes.
func (e *T) testValueChange() {
	e.mustShell("kubectl wait --for=condition=Ready --timeout=3m ndcc/sriov-workers ndnc/" + e.node.Name() + " ndnc/" + e.nodes[1].Name())
	before := map[string]hostState{}
	for _, n := range e.nodes {
		before[n.Name()] = e.hostState(n)
	}
	// Create the pod that needs two VFs on one node first, while both nodes have enough free VFs.
	e.mustShell("for example in two-requests pod-dummy pods-vlan; do kubectl apply -f examples/$example.yaml; done")
	e.waitRunning(slices.Sorted(maps.Keys(exampleInterfaces))...)
	for pod, names := range exampleInterfaces {
		for _, name := range names {
			require.Empty(e, e.interfaceProblem(pod, name))
		}
	}
	vlans := append(e.vlans(e.nodes[0]), e.vlans(e.nodes[1])...)
	slices.Sort(vlans)
	require.Equal(e, []int{0, 0, 0, 1001, 1001, 1001, 1001, 1002}, vlans)

	e.upgradeWithRunningPods()

	// The new agents release the devices that the old agents attached.
	e.deletePodsAndWaitForRelease(slices.Collect(maps.Keys(exampleInterfaces))...)
	for _, n := range e.nodes {
		e.requireRestored(n, before[n.Name()])
		require.Empty(e, e.allocations(n))
	}
}

// testAdmissionPolicies checks that the admission policies let the agents prepare a new pod's claim, and that they
// reject an invalid claim.
func (e *T) testAdmissionPolicies() {
	e.mustShell("kubectl apply -f examples/class-parameters.yaml")
	e.waitRunning("class-parameters")
	e.deletePodsAndWaitForRelease("class-parameters")

	require.Contains(e, e.mustShell(`! kubectl create -f - 2>&1 <<'END'
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: refused}
spec:
  devices:
    requests: [{name: net, exactly: {deviceClassName: sriov-pool.networkdriver.cilium.io, count: 2}}]
    config: [{opaque: {driver: networkdriver.cilium.io, parameters: {addresses: [192.0.2.10/24]}}}]
END`), "parameters for the network driver: addresses: the request is for several devices")
}

// publishOnBothNodes configures the first node with a NodeConfig, and the second with a ClusterConfig.
func (e *T) publishOnBothNodes() { e.publishExamplesOf(".") }

// publishExamplesOf is publishOnBothNodes with the examples of a source tree.
func (e *T) publishExamplesOf(tree string) {
	e.Helper()
	e.mustShell("kubectl label --overwrite node " + e.nodes[1].Name() + " node-role=sriov-worker; cd " + tree +
		"; kubectl apply -f examples/clusterconfig.yaml -f examples/nodeconfig-both.yaml")
	for _, n := range e.nodes {
		e.waitDevices(n.Name(), "sriov-pool", vfCount)
	}
}

// vlans returns the VLANs of a node's VFs, sorted.
func (e *T) vlans(n *lab.Node) []int {
	e.Helper()
	var vlans []int
	for _, vf := range e.hostState(n).VFs {
		vlans = append(vlans, vf.VLAN)
	}
	slices.Sort(vlans)
	return vlans
}

// upgradeWithRunningPods changes a Helm value while the example pods on both nodes use devices.
func (e *T) upgradeWithRunningPods() {
	e.waitReachable("app-a", "192.0.2.2")
	e.requireUnreachable("app-a", "192.0.2.3")
	used := func() map[string]any {
		state := map[string]any{}
		for pod, names := range exampleInterfaces {
			object := e.getPod(pod)
			state[pod] = fmt.Sprint(object.UID, object.Status.ContainerStatuses[0].RestartCount)
			for _, name := range names {
				state[pod+" "+name] = e.mustInPod(pod, "ip -o -d link show "+name)
			}
		}
		for _, n := range e.nodes {
			state[n.Name()] = e.hostState(n)
			state["rows of "+n.Name()] = e.allocations(n)
		}
		return state
	}
	was := used()
	agents := e.agentPods()

	// The next steps and tests need these values.
	e.setValues("networkPolicy.enabled=true", "namesInMetrics=true", "operator.map.enabled=true")
	for node, pod := range e.agentPods() {
		require.NotEqual(e, agents[node].UID, pod.UID, "the agent pod on %s must be replaced", node)
		require.Zero(e, pod.Status.ContainerStatuses[0].RestartCount)
	}
	require.Empty(e, cmp.Diff(was, used()), "the pods' devices and the agents' allocation tables must not change")
	e.waitReachable("app-a", "192.0.2.2")
	e.requireUnreachable("app-a", "192.0.2.3")
}

// TestChartKinds attaches each kind of device with an agent that has only the chart's mounts, capabilities and RBAC
// permissions. The tests for the individual kinds use an agent that runs as root on the node.
func TestChartKinds(t *testing.T) {
	e := startOnRelease(t)
	n := e.node

	e.mustShell("kubectl apply -f examples/nodeconfig-shared.yaml -f examples/pods-shared.yaml")
	e.waitRunning("shared1", "shared2")
	e.waitReachable("shared1", "10.77.9.2")
	e.deletePodsAndWaitForRelease("shared1", "shared2")

	const virtio = "ens3"
	e.onNode(n, "ip address add 10.1.2.5/31 dev "+virtio)
	e.atEnd(func() { e.onNode(n, "ip -4 address flush dev "+virtio) })
	e.mustShell("sed 's/rail0, rail1/" + virtio + "/' examples/physical-nics.yaml | kubectl apply -f -")
	e.waitRunning("worker")
	require.Contains(e, e.mustInPod("worker", "ip -4 address show dev rail0"), "10.1.2.5/31")
	e.deletePodsAndWaitForRelease("worker")
	require.Contains(e, e.onNode(n, "ip -4 address show dev "+virtio), "10.1.2.5/31")

	e.customPod("hostile", n.Name(), "rail", withNetAdmin)
	e.waitRunning("hostile")
	kept := e.hideLink(n, "hostile", "rail0")
	e.deletePodsAndWaitForRelease("hostile")
	e.eventually("address of the NIC", func() string {
		return e.onNode(n, "ip -4 address show dev "+virtio+" | grep -q 10.1.2.5/31 || echo is not restored")
	})
	require.False(e, kept(), "the pod's hidden link still exists on the NIC")

	// The agent also releases a NIC that disappears while a pod uses it.
	device := e.onNode(n, "basename $(readlink /sys/class/net/"+virtio+"/device)")
	e.pod("loses-nic", n.Name(), "rail")
	e.waitRunning("loses-nic")
	e.onNode(n, "echo "+device+" > /sys/bus/virtio/drivers/virtio_net/unbind")
	e.deletePodsAndWaitForRelease("loses-nic")
	e.onNode(n, "echo "+device+" > /sys/bus/virtio/drivers/virtio_net/bind")
	e.eventually("name of the NIC", func() string {
		return e.onNode(n, "ip link set dev $(ls /sys/bus/virtio/devices/"+device+"/net) name "+virtio+" up 2>&1 || true")
	})

	e.configure(n.Name(), sriovPools(vfPool("one", 0), vfPool("two", 1)))
	e.waitDevices(n.Name(), "two", 1)
	e.onNode(n, "modprobe -a vhost_net rdma_rxe rdma_ucm; rdma link add rxe0 type rxe netdev "+lab.Uplink+"v1")
	e.atEnd(func() { e.onNode(n, "rdma link delete rxe0; modprobe -r vhost_net rdma_rxe rdma_ucm || true") })
	e.waitForRDMADevice(n, 1)
	e.class("one", "one")
	e.class("two", "two")
	e.template("userspace", []resourceapi.DeviceRequest{e.request("dpdk", "one"), e.request("verbs", "two")},
		config(`{"driver": "vfio-pci", "vhost": true, "vlan": 1001}`, "dpdk"), config(`{"rdma": true}`, "verbs"))
	e.pod("userspace", n.Name(), "userspace")
	e.waitRunning("userspace")
	e.mustInPod("userspace", "set -e; for node in /dev/vfio/[0-9]* /dev/vhost-net /dev/net/tun /dev/infiniband/uverbs*; do true < $node; done")
	require.Equal(e, "shared", e.configStatus(n.Name()).RDMAMode)
	e.deletePodsAndWaitForRelease("userspace")
	require.Equal(e, "igbvf", e.driverOf(n, pciAddr(deviceOf(e, n.Name(), 0).Name)))
}

// testDeviceMap enables the device map as the manual describes, and checks it in a browser. The browser test is in the
// tools module, because only that module depends on a browser library.
func (e *T) testDeviceMap() {
	e.setValues("operator.map.enabled=true")
	ctx, stop := context.WithTimeout(e.ctx, 5*patience)
	var forwarding sync.WaitGroup
	forwarding.Go(func() {
		out, err := e.Shell(ctx, repository, "exec kubectl -n kube-system port-forward deploy/cilium-network-driver-operator 12200", nil)
		if ctx.Err() == nil {
			e.Errorf("kubectl port-forward: %v\n%s", err, out)
			stop()
		}
	})
	e.Cleanup(func() { stop(); forwarding.Wait() })

	e.eventually("the device map", func() string {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost:12200/", nil)
		require.NoError(e, err)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err.Error()
		}
		require.NoError(e, response.Body.Close())
		return ""
	})
	state, err := filepath.Abs(e.StateDir())
	require.NoError(e, err)
	require.Contains(e, e.mustShell("cd tools; NETWORKDRIVER_REQUIRE=lab,browser NETWORKDRIVER_LAB_UP='"+state+"' go test -vet=off -count=1 -v -run '^TestLab$' ./devicemap"),
		"--- PASS: TestLab")
	e.deletePodsAndWaitForRelease()
}
