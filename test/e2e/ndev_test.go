// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/clusterdevices"
)

// TestNdev checks that kubectl ndev, using only the API server, lists the devices of two nodes and their users, and
// explains why pods do not start. It also checks that a bug report contains the node's devices and no credentials.
func TestNdev(t *testing.T) {
	e := startOnAllNodes(t)
	e.ensureVFs()
	e.checkRestoredAtEnd()
	for _, n := range e.Nodes() {
		e.configure(n.Name(), sriovPools(vfPool("blue", 0), vfPool("red", 1, 2)))
		e.waitDevices(n.Name(), "blue", 1)
		e.waitDevices(n.Name(), "red", 2)
	}
	e.class("blue", "blue")
	e.class("green", "green")
	e.vlanTemplate("blue", "blue", 1001)
	e.template("green", []resourceapi.DeviceRequest{e.request("net", "green")})
	e.template("ghost", []resourceapi.DeviceRequest{e.request("net", "blue")}, config(`{"network": "ghost"}`))
	e.pod("one", "node1", "blue")
	e.waitRunning("one")

	byDevice := map[string]clusterdevices.Device{}
	var list clusterdevices.DeviceList
	// The agent writes the claim status shortly after it attaches the device.
	e.eventually("kubectl ndev", func() string {
		require.NoError(e, json.Unmarshal([]byte(e.mustShell("kubectl ndev -o json")), &list))
		for _, d := range list.Items {
			byDevice[d.Node+"/"+d.Pool+"/"+d.Device] = d
		}
		used := byDevice["node1/blue/"+e.allocationsOf("one")[0].DeviceName]
		if used.State != "Attached" {
			return "the device is " + used.State
		}
		return ""
	})
	require.Empty(e, list.Unread)
	blue := e.allocationsOf("one")[0].DeviceName
	used := byDevice["node1/blue/"+blue]
	require.Equal(e, e.ns, used.Use.Namespace)
	require.Equal(e, "one", used.Use.Pod)
	require.Equal(e, "sriov0", used.Use.Interface)
	require.Equal(e, 1001, used.Use.VLAN)
	require.Empty(e, used.Problems)
	require.Equal(e, "Free", byDevice["node2/blue/"+blue].State, "the device with the same name on the other node must be free")
	for _, node := range []string{"node1", "node2"} {
		lines := strings.Fields(e.mustShell("kubectl ndev --no-headers --pool red --node " + node + " | awk '{print $1, $2, $4, $NF}'"))
		require.Equal(e, strings.Fields(node+" red Free ok "+node+" red Free ok"), lines)
	}
	require.Contains(e, e.mustShell("kubectl ndev pod "+e.ns+"/one"), "Nothing is missing.")

	// Create three pods that cannot start: the node has no free device, the class matches no device, and the network
	// does not exist.
	e.pod("two", "node1", "blue")
	e.pod("green", "", "green")
	e.pod("ghost", "node2", "ghost")
	e.waitForEvent("two", "cannot allocate all claims")
	e.waitForEvent("green", "cannot allocate all claims")
	e.waitForEvent("ghost", "there is no CiliumNetworkDriverNetwork of this name")
	require.Contains(e, e.mustShell("kubectl ndev pod "+e.ns+"/two -o wide"), "of 6 devices 2 match: ")
	require.Contains(e, e.mustShell("kubectl ndev pod green -n "+e.ns), "no device matches")
	require.Contains(e, e.mustShell("kubectl ndev pod ghost -n "+e.ns), "network ghost: there is no CiliumNetworkDriverNetwork of this name")

	const report = "/run/bugreport.tar.gz"
	said, err := e.Dbg(e.ctx, e.node, "bugreport", "-o", report)
	require.NoError(e, err)
	require.Empty(e, said)
	run := func(script string) string {
		out, err := e.node.Run(e.ctx, script)
		require.NoError(e, err)
		return out
	}
	names := run("tar -tzf " + report)
	for _, name := range []string{
		"version.txt", "config.json", "status.json", "devices.json", "tables.json", "log.txt", "links.json", "journal/" + blue + ".json",
		"journal/config",
		"cdi/" + driverName + "-claim_",
	} {
		require.Contains(e, names, "bugreport/"+name)
	}
	require.NotContains(e, names, "missing.txt")
	require.Contains(e, run("tar -xzOf "+report+" bugreport/links.json"), `"Vlan": 1001`)
	require.Equal(e, "0", strings.TrimSpace(run("tar -xzOf "+report+" | grep -c -e eyJ -e PRIVATE || true")), "the report must contain no token and no private key")
	run("rm " + report)
}
