// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// railSpec publishes a node's uplink port as a physical NIC.
func railSpec() v2alpha1.CiliumNetworkDriverNodeConfigSpec {
	return v2alpha1.CiliumNetworkDriverNodeConfigSpec{
		DeviceManagerConfigs: &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{Netdev: &v2alpha1.NetdevDeviceManagerConfig{Enabled: true}},
		Pools: []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{
			PoolName: "rails", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{DeviceManagers: []string{"netdev"}, IfNames: []string{lab.Uplink}, PolicyRouted: true},
		}},
	}
}

// railTemplate creates the template "rail" for such a NIC. The NIC keeps its addresses, and routes are derived from
// them.
func (e *T) railTemplate() {
	e.Helper()
	e.class("rail", "rails")
	e.network("rails", `{namespaceSelector: {}, policyRouting: {derive: {nexthopNetAddrOffset: 1, routeDstPrefixLen: 16}}}`)
	e.networkTemplate("rail", "rail", "rails", `{"network": %q, "keepAddresses": true, "podIfName": "rail0"}`)
}

// TestPhysicalNIC moves a physical NIC into a pod, with its /31 address and a derived route through which the pod
// reaches an address behind the other node. Whatever the pod changes, the NIC returns to the host with its original
// address, routes and settings, and without any hidden link. That also holds if the pod is deleted while the agent is
// down. The NIC of the node's own network is never published.
func TestPhysicalNIC(t *testing.T) {
	e := startOnAllNodes(t)
	for _, n := range e.nodes {
		e.removeVFs(n)
		e.onNode(n, "ip link set up dev "+lab.Uplink)
	}
	one, two := e.nodes[0], e.nodes[1]
	e.atEnd(func() {
		for _, n := range e.nodes {
			e.onNode(n, "ip address flush dev "+lab.Uplink+" scope global; ip address flush dev lo to 10.1.77.1")
		}
	})
	const rail = " dev " + lab.Uplink
	e.onNode(two, "ip address add 10.1.2.4/31"+rail+"; ip address add 10.1.77.1/32 dev lo")
	e.onNode(one, "ip address add 10.1.2.5/31"+rail+
		"; ip route add 192.0.2.0/24 via 10.1.2.4 metric 7"+rail+"; ip route add default via 10.1.2.4 table 101"+rail)
	const sysctls = " net.ipv4.conf." + lab.Uplink + " net.ipv6.conf." + lab.Uplink
	const set = "sysctl net.ipv4.conf." + lab.Uplink + ".arp_announce=%d net.ipv6.conf." + lab.Uplink + ".accept_ra=%d"
	e.onNode(one, fmt.Sprintf(set, 2, 0))
	e.atEnd(func() { e.onNode(one, fmt.Sprintf(set, 0, 1)) })
	e.checkRestoredAtEnd()
	state := func() string {
		return e.onNode(one, "sysctl"+sysctls+"; ip -4 -br address show"+rail+"; ip -4 route show table all"+rail+" | sort; ethtool -k "+lab.Uplink+" 2>/dev/null | sort")
	}
	// The removal of the VFs has reset the link, and the state shows its carrier.
	e.waitForText(func() string { return e.onNode(one, "ip link show"+rail) }, "state UP")
	before := state()
	require.Contains(e, before, "accept_ra = 0")
	require.Contains(e, before, "10.1.2.5/31")
	require.Contains(e, before, "default via 10.1.2.4 table 101")

	e.configure(one.Name(), railSpec())
	e.waitDevices(one.Name(), "rails", 1)
	e.eventually("the NIC of the node's own network", func() string {
		skipped := e.configStatus(one.Name()).SkippedDevices
		return problemIf(len(skipped) != 1 || !strings.Contains(skipped[0].Reason, "is part of the node's own network"), fmt.Sprintf("the skipped devices are %+v", skipped))
	})
	e.railTemplate()

	for _, round := range []string{"plain", "agent-down", "hostile"} {
		away := round == "agent-down"
		hostile := round == "hostile"
		e.customPod("worker", one.Name(), "rail", func(pod *corev1.Pod) {
			if hostile {
				withNetAdmin(pod)
			}
		})
		e.waitRunning("worker")
		require.Contains(e, e.mustInPod("worker", "ip -4 address show dev rail0"), "10.1.2.5/31")
		require.Contains(e, e.mustInPod("worker", "ip route show dev rail0"), "192.0.2.0/24 via 10.1.2.4")
		e.waitForClaimIPs("worker", "10.1.2.5/31")
		e.waitReachable("worker", "10.1.2.4")
		e.mustInPod("worker", "ping -c 1 -W 5 -I 10.1.2.5 10.1.77.1")
		require.NotContains(e, e.onNode(one, "ip -br link"), lab.Uplink)
		e.mustInPod("worker", "ip link set rail0 mtu 1400; ip address add 203.0.113.1/24 dev rail0; ip link set rail0 down; ip link set rail0 name mine; ip link set mine up")
		kept := func() bool { return false }
		if hostile {
			kept = e.hideLink(one, "worker", "mine")
		}
		if away {
			e.killAgent(one)
			e.deletePods("worker")
			e.waitNoContainers(one)
			e.startAgent(one)
		} else {
			e.deletePods("worker")
		}
		e.waitNoAllocations(one)
		require.False(e, kept(), "the pod's hidden link still exists on the NIC")
		e.eventually("NIC of "+one.Name(), func() string {
			now := state()
			return problemIf(now != before, "the state is\n"+strings.TrimSpace(now)+"\nwant\n"+before)
		})
	}
	e.waitDevices(one.Name(), "rails", 1)
}

// makeBond and removeBond are scripts that create and remove bond0, a bond of the second PF and the virtio NIC.
const (
	makeBond = "ip link add bond0 type bond mode active-backup miimon 100; for port in " + lab.Uplink2 + " " + lab.Virtio +
		"; do ip link set $port down; ip link set $port master bond0; done; ip link set bond0 up"
	removeBond = "ip link del bond0; ip link set " + lab.Uplink2 + " up; ip link set " + lab.Virtio + " up"
)

// everyNIC is a ClusterConfig that publishes every physical NIC of every node.
const everyNIC = `apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverClusterConfig
metadata: {name: every-nic}
spec:
  spec:
    deviceManagerConfigs: {netdev: {enabled: true}}
    pools: [{name: nics, filter: {deviceManagers: [netdev]}}]
`

// TestUnlikeNodes applies one ClusterConfig for all NICs to nodes with different network setups, and a pod takes
// every NIC that its node publishes. The node must keep its default route, whether that uses a bond, a VLAN on a bond,
// a bridge, or only a router advertisement.
func TestUnlikeNodes(t *testing.T) {
	e := startWithPlainPFs(t)
	n, router := e.nodes[0], e.nodes[1]
	e.checkRestoredAtEnd()
	change := func(n *lab.Node, do, undo string) {
		e.atEnd(func() { e.onNode(n, undo) })
		e.onNode(n, "set -e; "+do)
	}
	for _, n := range e.nodes {
		// All NICs are connected to one switch, so make each NIC answer ARP only for its own addresses.
		set := func(arpIgnore, acceptRA string) string {
			return "cd /proc/sys/net; echo " + arpIgnore + " > ipv4/conf/all/arp_ignore; echo " + acceptRA + " | tee ipv6/conf/*/accept_ra"
		}
		change(n, set("1", "0"), set("0", "1"))
	}
	change(router, "ip link set "+lab.Uplink2+" name p4p1; ip link set "+lab.Virtio+" name eno7",
		"ip link set p4p1 name "+lab.Uplink2+"; ip link set eno7 name "+lab.Virtio)
	change(router, "ip address add 10.60.0.1/24 dev "+lab.Uplink+"; ip link add tagged up link "+lab.Uplink+" type vlan id 61; "+
		"ip address add 10.61.0.1/24 dev tagged; ip address add 203.0.113.1/32 dev lo",
		"ip link del tagged; ip -4 address flush dev "+lab.Uplink+"; ip address del 203.0.113.1/32 dev lo")
	change(n, "ip route del default", "ip route replace "+e.onNode(n, "ip route show default"))

	require.NoError(e, e.StartOperator(e.ctx, router))
	e.atEnd(func() { require.NoError(e, e.StopOperator(e.ctx, router)) })
	require.NoError(e, e.Apply(e.ctx, []byte(everyNIC)))
	e.atEnd(func() { require.NoError(e, e.Delete(e.ctx, []byte(everyNIC))) })
	e.class("nics", "nics")
	all := e.request("net", "nics")
	all.Exactly.AllocationMode = resourceapi.DeviceAllocationModeAll
	e.template("all", []resourceapi.DeviceRequest{all})
	e.claimAllNICs("on-router", router, "eno7", "p4p1")
	e.atEnd(func() { e.deletePods("on-router"); e.waitNoAllocations(router) })

	by := func(link, subnet string) string {
		return "; ip address add " + subnet + ".2/24 dev " + link + "; ip route add default via " + subnet + ".1"
	}
	const far = "203.0.113.1"
	acceptRA := " > /proc/sys/net/ipv6/conf/" + lab.Uplink2 + "/accept_ra"
	for _, way := range []struct {
		name, do, undo, ping string
		offered              []string
	}{
		{"bond", makeBond + by("bond0", "10.60.0"), removeBond, far, []string{lab.Uplink}},
		{"bridge", "ip link add br0 up type bridge; ip link set " + lab.Uplink + " master br0" + by("br0", "10.60.0"), "ip link del br0", far,
			[]string{lab.Uplink2, lab.Virtio}},
		{"vlan-on-bond", makeBond + "; ip link add bond0.61 up link bond0 type vlan id 61" + by("bond0.61", "10.61.0"), removeBond, far, []string{lab.Uplink}},
		{"advertisement", "echo 2" + acceptRA, "echo 0" + acceptRA + "; ip -6 route flush default", `$(ip -6 route show default | awk '{print $3 "%" $5}')`,
			[]string{lab.Uplink, lab.Virtio}},
	} {
		func() {
			defer e.onNode(n, way.undo)
			e.onNode(n, "set -e; "+way.do)
			ping := "ping -c 1 -w 5 " + way.ping
			e.eventually("default route through "+way.name, func() string {
				require.NoError(e, e.AdvertiseRouter(time.Hour))
				return e.onNode(n, ping+" > /dev/null 2>&1 || echo no answer")
			})
			e.claimAllNICs(way.name, n, way.offered...)
			e.onNode(n, ping)
			e.Logf("%s: skipped devices: %+v", way.name, e.configStatus(n.Name()).SkippedDevices)
			e.deletePods(way.name)
			e.waitNoAllocations(n)
		}()
	}
}

// claimAllNICs waits until the node publishes exactly these NICs, and attaches all of them to a pod.
func (e *T) claimAllNICs(pod string, n *lab.Node, names ...string) {
	e.Helper()
	e.eventually("NICs of "+n.Name(), func() string {
		var offered []string
		for _, d := range devices(e.slices(n.Name())) {
			offered = append(offered, attribute(d, "kernelIfName"))
		}
		slices.Sort(offered)
		return cmp.Diff(names, offered)
	})
	e.pod(pod, n.Name(), "all")
	e.waitRunning(pod)
	require.ElementsMatch(e, append(names, "lo", "eth0"), strings.Fields(e.mustInPod(pod, "ip -br link | sed 's/[@ ].*//'")))
}
