// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/test/lab"
)

// TestDHCP takes a VF through the life of a lease from dnsmasq. The agent has only the chart's privileges.
func TestDHCP(t *testing.T) {
	e := startOnRelease(t)
	e.useDefaultNRITimeout()
	n := e.node
	e.publishVFs(vfPool("first", 0))
	e.network("lan", `{namespaceSelector: {}, dhcp: {useRoutes: true}}`)
	e.networkTemplate("lan", "first", "lan", `{"network": %q, "podIfName": "net1"}`)
	e.customPod("user", n.Name(), "lan",
		copiesMetadata(attributesDir+"resourceclaimtemplates/net/net/"+driverName+"-metadata.json"))
	e.waitForEvent("user", "no DHCP server answered")
	require.False(e, e.isRunning("user"))

	server, err := e.StartDHCPServer(t.TempDir(), "--dhcp-option=option:T1,15")
	require.NoError(e, err)
	e.stopAtEnd(server)
	awaitLog := func(text string, count int) {
		e.eventually(text, func() string { return problemIf(strings.Count(server.Log(), text) < count, server.Log()) })
	}
	e.waitRunning("user")
	leased := e.metadataAtStart("user").Requests[0].Devices[0].NetworkData.IPs[0]
	address, _, _ := strings.Cut(leased, "/")
	require.Contains(e, leased, "10.77.9.")
	// The claim's status follows the pod's start.
	e.waitForText(func() string { return e.mustShell("kubectl ndev pod " + e.ns + "/user") }, "has leased "+leased)
	require.Contains(e, e.claimOf("user").Status.Devices[0].NetworkData.IPs, leased)
	require.Contains(e, e.mustInPod("user", "ip route"), "default via "+lab.DHCPServerAddress+" dev net1")
	e.waitReachable("user", lab.DHCPServerAddress)

	e.mustShell("kubectl -n kube-system delete pod " + e.agentPods()[n.Name()].Name)
	before := server.Log()
	acknowledged := "DHCPACK(br-uplink) " + address
	awaitLog(acknowledged, strings.Count(before, acknowledged)+1)
	require.Equal(e, strings.Count(before, "DHCPDISCOVER"), strings.Count(server.Log(), "DHCPDISCOVER"),
		"the new agent renews the lease instead of starting again")
	e.waitReachable("user", lab.DHCPServerAddress)

	e.deletePods("user")
	awaitLog("DHCPRELEASE(br-uplink) "+address, 1)
}

// TestDuplicateAddress gives a pod the address that another host has.
func TestDuplicateAddress(t *testing.T) {
	e := daemonsOnNamespaces(t, 1)
	e.publishParents()
	server, err := e.StartDHCPServer(t.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(server)
	const taken, free = lab.DHCPServerAddress, "10.77.9.2"
	subnetUpTo := func(last string) string {
		return fmt.Sprintf(`"subnets": [{"cidr": "10.77.9.0/24", "ranges": [{"from": %q, "to": %q}]}]`, taken, last)
	}
	patch := func(field string) {
		e.mustShell(fmt.Sprintf(`kubectl patch ciliumnetworkdrivernetwork %s --type=merge -p '{"spec": {%s}}'`,
			e.networkName("lan"), field))
	}
	e.network("lan", `{namespaceSelector: {}, dhcp: {}}`)
	patch(`"dhcp": null, "duplicateAddressDetection": "Report", ` + subnetUpTo(taken))
	e.networkTemplate("lan", "lan", "lan", `{"network": %q, "podIfName": "net1"}`)
	e.pod("reported", e.node.Name(), "lan")
	e.waitRunning("reported")
	e.waitForEvent("reported", "the host with MAC address", taken)
	e.eventually("the claim's condition", func() string {
		conditions := e.claimOf("reported").Status.Devices[0].Conditions
		return problemIf(!meta.IsStatusConditionFalse(conditions, "UniqueAddresses"), fmt.Sprint(conditions))
	})
	e.deletePodsAndWaitForRelease("reported")

	patch(`"duplicateAddressDetection": "Prevent"`)
	e.pod("prevented", e.node.Name(), "lan")
	e.waitForEvent("prevented", taken, "cannot get another address")
	patch(subnetUpTo(free))
	e.waitRunning("prevented")
	require.Contains(e, e.mustInPod("prevented", "ip address show net1"), free+"/24")
	e.waitReachable("prevented", taken)
	e.deletePodsAndWaitForRelease("prevented")

	// Without a mode and a range, a pod that requests the other host's address waits.
	patch(`"duplicateAddressDetection": null, "subnets": [{"cidr": "10.77.9.0/24"}]`)
	e.networkTemplate("static", "lan", "lan", `{"network": %q, "podIfName": "net1", "addresses": ["`+taken+`"]}`)
	e.pod("waiting", e.node.Name(), "static")
	e.waitForEvent("waiting", taken, "the claim requests that address")
	require.False(e, e.isRunning("waiting"))
}
