// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// TestLongChartKinds attaches each kind of device with an agent that has only the chart's mounts, capabilities and RBAC
// permissions. The tests for the individual kinds use an agent that runs as root on the node.
func TestLongChartKinds(t *testing.T) {
	e := startChart(t)
	n := e.node

	e.mustShell("kubectl apply -f examples/nodeconfig-shared.yaml -f examples/pods-shared.yaml")
	e.waitRunning("shared1", "shared2")
	e.waitReachable("shared1", "10.77.9.2")
	e.deletePodsAndWaitForRelease("shared1", "shared2")

	const virtio = "ens3"
	e.onNode(n, "ip address add 10.1.2.5/31 dev "+virtio)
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
	e.eventually("RDMA device", func() string {
		if attribute(deviceOf(e, n.Name(), 1), "rdmaDevice") != "rxe0" {
			return "is not published"
		}
		return ""
	})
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
