// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// TestLongLinks covers links that have a carrier and yet pass no traffic.
func TestLongLinks(t *testing.T) {
	e := startWithPlainPFs(t)
	e.onNode(e.node, "modprobe -a bridge veth; modprobe bonding max_bonds=0")
	e.onNode(e.node, "ip link set up dev "+lab.Uplink+"; ip link set up dev "+lab.Uplink2)
	e.checkRestoredAtEnd()
	e.class("bridged", "bridged")
	for _, s := range []step{
		{"BridgeAsGateway", (*T).testBridgeAsGateway}, {"SpanningTree", (*T).testSpanningTree},
		{"SwitchWithoutLACP", (*T).testSwitchWithoutLACP},
	} {
		e.runSteps([]step{s})
	}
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
		e.template(pod, []resourceapi.DeviceRequest{e.request("net", "bridged")},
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
	server, err := cluster.StartDHCPServer(e.TempDir())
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

// testSwitchWithoutLACP bonds both NICs, whose switch is a plain Linux bridge.
func (e *T) testSwitchWithoutLACP() {
	spec := railSpec()
	spec.Pools[0].Filter.IfNames = []string{lab.Uplink, lab.Uplink2}
	e.configure(e.node.Name(), spec)
	e.waitDevices(e.node.Name(), "rails", 2)
	e.class("nics", "rails")
	e.template("bonded", []resourceapi.DeviceRequest{e.request("a", "nics"), e.request("b", "nics")},
		config(`{"bond": {"mode": "802.3ad"}, "podIfName": "bond0", "addresses": ["10.77.14.1/24"]}`))
	e.pod("bonded", e.node.Name(), "bonded")
	e.waitRunning("bonded")
	e.waitForEvent("bonded", "gets no LACP messages")
	e.eventually("the claim's conditions", func() string {
		for _, device := range e.claimOf("bonded").Status.Devices {
			if !meta.IsStatusConditionFalse(device.Conditions, "Healthy") {
				return fmt.Sprint(device.Conditions)
			}
		}
		return ""
	})
	e.deletePods("bonded")
	e.waitNoAllocations(e.node)
}
