// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/test/lab"
)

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

// TestLongUnlikeNodes applies one ClusterConfig for all NICs to nodes with different network setups, and a pod takes
// every NIC that its node publishes. The node must keep its default route, whether that uses a bond, a VLAN on a bond,
// a bridge, or only a router advertisement.
func TestLongUnlikeNodes(t *testing.T) {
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
