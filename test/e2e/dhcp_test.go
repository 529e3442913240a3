// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

// TestDHCP takes a VF through the life of a lease from dnsmasq.
func TestDHCP(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.configure(n.Name(), sriovPools(vfPool("first", 0)))
	e.waitDevices(n.Name(), "first", 1)
	e.class("first", "first")
	e.network("lan", `{namespaceSelector: {}, dhcp: {useRoutes: true}}`)
	e.networkTemplate("lan", "first", "lan", `{"network": %q, "podIfName": "net1"}`)
	e.customPod("user", n.Name(), "lan",
		copiesMetadata(attributesDir+"resourceclaimtemplates/net/net/"+driverName+"-metadata.json"))
	e.waitForEvent("user", "no DHCP server answered")
	require.False(e, e.isRunning("user"))

	server, err := cluster.StartDHCPServer(t.TempDir())
	require.NoError(e, err)
	e.Cleanup(func() {
		e.Log(server.Log())
		require.NoError(e, server.Stop())
	})
	awaitLog := func(text string, count int) {
		e.eventually(text, func() string {
			if log := server.Log(); strings.Count(log, text) < count {
				return "the log is: " + log
			}
			return ""
		})
	}
	e.waitRunning("user")
	leased := e.metadataAtStart("user").Requests[0].Devices[0].NetworkData.IPs[0]
	address, _, _ := strings.Cut(leased, "/")
	require.Contains(e, leased, "10.77.9.")
	require.Contains(e, e.claimOf("user").Status.Devices[0].NetworkData.IPs, leased)
	require.Contains(e, e.mustShell("kubectl ndev pod "+e.ns+"/user"), "has leased "+leased)
	require.Contains(e, e.mustInPod("user", "ip route"), "default via "+lab.DHCPServerAddress+" dev net1")
	e.waitReachable("user", lab.DHCPServerAddress)

	e.killAgent(n)
	before := server.Log()
	e.startAgent(n)
	acknowledged := "DHCPACK(br-uplink) " + address
	awaitLog(acknowledged, strings.Count(before, acknowledged)+1)
	require.Equal(e, strings.Count(before, "DHCPDISCOVER"), strings.Count(server.Log(), "DHCPDISCOVER"),
		"the new agent renews the lease instead of starting again")
	e.waitReachable("user", lab.DHCPServerAddress)

	e.deletePods("user")
	awaitLog("DHCPRELEASE(br-uplink) "+address, 1)
}
