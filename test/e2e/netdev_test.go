// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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
	e.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		for _, n := range e.nodes {
			_, err := n.Run(ctx, "ip address flush dev "+lab.Uplink+" scope global; ip address flush dev lo to 10.1.77.1")
			assert.NoError(e, err)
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
	before := state()
	require.Contains(e, before, "accept_ra = 0")
	require.Contains(e, before, "10.1.2.5/31")
	require.Contains(e, before, "default via 10.1.2.4 table 101")

	e.configure(one.Name(), railSpec())
	e.waitDevices(one.Name(), "rails", 1)
	e.eventually("the NIC of the node's own network", func() string {
		skipped := e.configStatus(one.Name()).SkippedDevices
		if len(skipped) != 1 || !strings.Contains(skipped[0].Reason, "is part of the node's own network") {
			return fmt.Sprintf("the skipped devices are %+v", skipped)
		}
		return ""
	})
	e.railTemplate()

	for _, round := range []string{"plain", "agent-down", "hostile"} {
		away, hostile := round == "agent-down", round == "hostile"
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
			now := int64(0)
			require.NoError(e, e.Client.CoreV1().Pods(e.ns).Delete(e.ctx, "worker", metav1.DeleteOptions{GracePeriodSeconds: &now}))
			e.eventually("containers", func() string { return e.onNode(one, "ls /run/containerd/io.containerd.runtime.v2.task/k8s.io") })
			e.startAgent(one)
		} else {
			e.deletePods("worker")
		}
		e.waitNoAllocations(one)
		require.False(e, kept(), "the pod's hidden link still exists on the NIC")
		e.eventually("NIC of "+one.Name(), func() string {
			if now := state(); now != before {
				return "the state is\n" + strings.TrimSpace(now) + "\nwant\n" + before
			}
			return ""
		})
	}
	e.waitDevices(one.Name(), "rails", 1)
}
