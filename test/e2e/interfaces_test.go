// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

const (
	// The second node is the router of the network "lan", and also has an address outside that network.
	lanRouter, outsideAddress = "10.77.7.1", "203.0.113.9"
	sharedParent              = "ens3"
)

// TestInterfaces tests the settings of a pod's interface with an agent that the chart has installed.
func TestInterfaces(t *testing.T) {
	e := startOnRelease(t, "namesInMetrics=true")
	n, router := e.nodes[0], e.nodes[1]
	e.atEnd(func() {
		e.onNode(n, "rdma link delete rxe0 || true")
		e.onNode(router, "ip link delete lan || true")
	})
	e.onNode(n, "set -e; modprobe bonding max_bonds=0; modprobe -a rdma_rxe rdma_ucm; "+
		"rdma link add rxe0 type rxe netdev "+sharedParent)
	e.onNode(router, fmt.Sprintf("set -e; ip link add link %s name lan up type vlan id 1007; "+
		"ip address add %s/24 dev lan; ip address add %s/32 dev lan", lab.Uplink, lanRouter, outsideAddress))

	e.publishTwoPFsAndParent()
	e.network("lan", `{namespaceSelector: {}, vlan: 1007, allowChosenMAC: true,
		subnets: [{cidr: 10.77.7.0/24, gateway: `+lanRouter+`}]}`)

	// The steps are independent, so a failure does not hide the results of the others.
	for _, s := range []step{
		{"Bond", (*T).testBond}, {"MACAndPreferredRoute", (*T).testMACAndPreferredRoute},
		{"UserspaceAddress", (*T).testUserspaceAddress}, {"SharedRDMAInVRF", (*T).testSharedRDMAInVRF},
	} {
		e.runSteps([]step{{s.name, func(e *T) {
			before := e.hostState(n)
			e.atEnd(func() {
				e.deletePodsAndWaitForRelease("user")
				e.requireRestored(n, before)
			})
			s.run(e)
		}}})
	}
}

// publishTwoPFsAndParent creates the pools and classes left and right, with one VF of each PF, and shared.
func (e *T) publishTwoPFsAndParent() {
	spec := v2alpha1.CiliumNetworkDriverNodeConfigSpec{DeviceManagerConfigs: &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{
		SRIOV: &v2alpha1.SRIOVDeviceManagerConfig{Enabled: true, Ifaces: []v2alpha1.SRIOVDeviceConfig{
			{IfName: lab.Uplink, VfCount: 1}, {IfName: lab.Uplink2, VfCount: 1},
		}},
		Macvlan: &v2alpha1.MacvlanDeviceManagerConfig{Enabled: true, Parents: []v2alpha1.MacvlanParent{
			{IfName: sharedParent, Links: 1, RDMA: true},
		}},
	}}
	for name, filter := range map[string]v2alpha1.CiliumNetworkDriverDeviceFilter{
		"left":   {DeviceManagers: []string{"sr-iov"}, PfNames: []string{lab.Uplink}},
		"right":  {DeviceManagers: []string{"sr-iov"}, PfNames: []string{lab.Uplink2}},
		"shared": {DeviceManagers: []string{"macvlan"}},
	} {
		spec.Pools = append(spec.Pools, v2alpha1.CiliumNetworkDriverDevicePoolConfig{
			PoolName: name, Filter: &filter, FaultEffect: v2alpha1.FaultEffectNoExecute, PodCapabilities: "NetAdmin",
		})
		e.class(name, name)
	}
	e.configure(e.node.Name(), spec)
	for _, pool := range spec.Pools {
		e.waitDevices(e.node.Name(), pool.PoolName, 1)
	}
}

// testBond pulls the cable of the active member's PF, in pools that evict the pods of devices without a carrier.
func (e *T) testBond() {
	e.template("bond", []resourceapi.DeviceRequest{e.request("a", "left"), e.request("b", "right")},
		config(fmt.Sprintf(`{"bond": {"mode": "ActiveBackup"}, "network": %q}`, e.networkName("lan"))))
	e.scriptPod("user", e.node.Name(), "bond", "ping -i 0.1 "+lanRouter+" >>/tmp/log")
	e.waitRunning("user")
	e.waitReachable("user", lanRouter)
	e.eventually("carriers", func() string {
		return e.mustInPod("user", "grep -H 0 /sys/class/net/bond0_?/carrier || true")
	})
	active := e.mustInPod("user", "cat /sys/class/net/bond0/bonding/active_slave")
	pf := map[string]string{"bond0_0": lab.Uplink, "bond0_1": lab.Uplink2}[active]
	require.Contains(e, e.onNode(e.node, "ip link show "+lab.Uplink), "vlan 1007")
	require.Contains(e, e.onNode(e.node, "ip link show "+lab.Uplink2), "vlan 1007")

	e.mustInPod("user", ": >/tmp/log; until grep -q seq= /tmp/log; do sleep 1; done")
	e.atEnd(func() { require.NoError(e, e.node.SetCarrier(e.ctx, pf, true)) })
	require.NoError(e, e.node.SetCarrier(e.ctx, pf, false))
	e.waitForEvent("user", "its bond continues with another member")
	e.eventually("conditions", func() string {
		var reasons []string
		for _, d := range e.claimOf("user").Status.Devices {
			require.True(e, meta.IsStatusConditionTrue(d.Conditions, "Healthy"), "%+v", d.Conditions)
			reasons = append(reasons, meta.FindStatusCondition(d.Conditions, "Healthy").Reason)
		}
		return problemIf(!strings.Contains(fmt.Sprint(reasons), "BondDegraded"), fmt.Sprint(reasons))
	})
	require.NotEqual(e, active, e.mustInPod("user", "cat /sys/class/net/bond0/bonding/active_slave"))
	e.waitReachable("user", lanRouter)
	e.mustInPod("user", `before=$(wc -l </tmp/log); while [ $(wc -l </tmp/log) = $before ]; do sleep 1; done`)
	e.Logf("lost %d pings at 10 a second; the failed member's carrier is %s", lostPings(e.mustInPod("user", "cat /tmp/log")),
		e.mustInPod("user", "cat /sys/class/net/"+active+"/carrier"))
	for _, d := range devices(e.slices(e.node.Name())) {
		for _, taint := range d.Taints {
			require.Equal(e, resourceapi.DeviceTaintEffectNoSchedule, taint.Effect)
		}
	}
	require.True(e, e.isRunning("user"))
}

// lostPings returns the number of sequence numbers that are missing between the replies in the output of ping.
func lostPings(output string) (lost int) {
	previous := -1
	for line := range strings.Lines(output) {
		if _, rest, isReply := strings.Cut(line, "seq="); isReply {
			var seq int
			_, _ = fmt.Sscan(rest, &seq)
			if previous >= 0 {
				lost += max(seq-previous-1, 0)
			}
			previous = seq
		}
	}
	return lost
}

func (e *T) testMACAndPreferredRoute() {
	const mac = "02:00:5e:10:00:07"
	e.networkTemplate("router", "left", "lan", `{"network": %q, "podIfName": "net1", "mac": "`+mac+`", "mtu": 1400,
		"routes": [{"to": "0.0.0.0/0", "preferred": true}], "interfaceSysctlIPv4": {"arp_ignore": "1"}}`)
	e.customPod("user", e.node.Name(), "router", func(pod *corev1.Pod) {
		c := &pod.Spec.Containers[0]
		c.Command = []string{"sh", "-c", "echo ok >/tmp/ready; httpd -p 8080 -h /tmp; exec ping " + outsideAddress}
		c.ReadinessProbe = &corev1.Probe{PeriodSeconds: 2, TimeoutSeconds: 5, ProbeHandler: corev1.ProbeHandler{
			HTTPGet: &corev1.HTTPGetAction{Path: "/ready", Port: intstr.FromInt32(8080)},
		}}
	})
	e.waitRunning("user")
	e.mustShell("kubectl wait pod/user --for=condition=Ready --timeout=2m")
	require.Contains(e, e.onNode(e.node, "ip link show "+lab.Uplink), mac)
	require.Equal(e, "1400\n1", e.mustInPod("user", "cat /sys/class/net/net1/mtu /proc/sys/net/ipv4/conf/net1/arp_ignore"))

	e.waitReachable("user", outsideAddress)
	frame := e.onNode(e.nodes[1], "timeout 60 tcpdump -Z root -n -e -c 1 -i lan icmp and dst "+outsideAddress+" 2>&1")
	require.Contains(e, frame, mac+" >")
	answer, _ := e.inPod("user", `(printf 'GET / HTTP/1.0\r\n\r\n'; sleep 5) | nc -w 10 10.96.0.1 443`)
	require.Contains(e, answer, "400", "the API server refuses HTTP without TLS")
}

func (e *T) testUserspaceAddress() {
	const mac = "02:00:5e:10:00:08"
	e.class("left-vfio", "left", `{"driver": "vfio-pci"}`)
	e.networkTemplate("userspace", "left-vfio", "lan", `{"network": %q, "mac": "`+mac+`", "mtu": 1400,
		"addresses": ["10.77.7.80"], "routes": [{"to": "0.0.0.0/0", "preferred": true}]}`)
	e.customPod("user", e.node.Name(), "userspace",
		copiesMetadata(attributesDir+"resourceclaimtemplates/net/net/"+driverName+"-metadata.json"))
	e.waitRunning("user")
	read := e.metadataAtStart("user").Requests[0].Devices[0]
	want := &resourceapi.NetworkDeviceData{HardwareAddress: mac, IPs: []string{"10.77.7.80/24"}}
	require.Equal(e, want, read.NetworkData)
	require.Equal(e, want, e.waitForNetworkData(e.claimOf("user").Name).Status.Devices[0].NetworkData)
	attributes, err := json.Marshal(read.Attributes)
	require.NoError(e, err)
	require.Contains(e, string(attributes), `"podMTU":{"int":1400}`)
	require.Contains(e, string(attributes), "0.0.0.0/0 via "+lanRouter)
	require.Contains(e, e.onNode(e.node, "ip link show "+lab.Uplink), mac)
}

func (e *T) testSharedRDMAInVRF() {
	parent := e.waitDevices(e.node.Name(), "shared", 1)[0].Spec.Devices[0]
	require.Equal(e, "rxe0", attribute(parent, "rdmaDevice"))
	require.Equal(e, "pci0000:00", attribute(parent, "resource.kubernetes.io/pcieRoot"))
	e.network("red", `{namespaceSelector: {}, subnets: [{cidr: 10.77.8.0/24, gateway: 10.77.8.1}],
  routes: [{to: 0.0.0.0/0}], interface: {vrf: {name: red, table: 7}, allMulticast: true}}`)
	e.networkTemplate("verbs", "shared", "red", `{"network": %q, "podIfName": "net1", "rdma": true}`)
	e.customPod("user", e.node.Name(), "verbs", func(pod *corev1.Pod) { pod.Spec.Containers[0].SecurityContext = nil })
	e.waitRunning("user")
	e.mustInPod("user", "ls /dev/infiniband/uverbs* /dev/infiniband/rdma_cm")
	require.Contains(e, e.onNode(e.node, "rdma link show"), "rxe0", "the RDMA device stays on the host")
	require.Contains(e, e.mustInPod("user", "ip link show net1"), "master red")
	require.Contains(e, e.mustInPod("user", "ip route show table 7"), "default via 10.77.8.1 dev net1")
	require.Contains(e, e.mustInPod("user", "ip route get "+outsideAddress), "dev eth0")
	metrics := e.onNode(e.node,
		`bash -c 'exec 3<>/dev/tcp/127.0.0.1/9972 && printf "GET /metrics HTTP/1.0\r\n\r\n" >&3 && grep rdma_port <&3'`)
	require.Regexp(e, `counter="sent_pkts".*pod="user"`, metrics)
}
