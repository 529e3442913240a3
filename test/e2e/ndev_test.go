// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/test/lab"
)

// testNdev checks that kubectl ndev, using only the API server, lists the devices of two nodes and their users, and
// explains why pods do not start. It also checks that a bug report contains the node's devices and no credentials. It
// leaves the pod blue1 running on node1.
func (e *T) testNdev() {
	e.class("green", "green")
	e.template("green", e.one("green"))
	e.template("ghost", e.one("blue"), config(`{"network": "ghost"}`))
	e.pod("blue1", "node1", "blue")
	e.waitRunning("blue1")

	byDevice := map[string]inventory.ListedDevice{}
	var list inventory.DeviceList
	// The agent writes the claim status shortly after it attaches the device.
	e.eventually("kubectl ndev", func() string {
		require.NoError(e, json.Unmarshal([]byte(e.mustShell("kubectl ndev -o json")), &list))
		for _, d := range list.Items {
			byDevice[d.Node+"/"+d.Pool+"/"+d.Device] = d
		}
		used := byDevice["node1/blue/"+e.allocationsOf("blue1")[0].DeviceName]
		return problemIf(used.State != "Attached", "the device is "+used.State)
	})
	require.Empty(e, list.Unread)
	blue := e.allocationsOf("blue1")[0].DeviceName
	used := byDevice["node1/blue/"+blue]
	require.Equal(e, e.ns, used.Use.Namespace)
	require.Equal(e, "blue1", used.Use.Pod)
	require.Equal(e, "sriov0", used.Use.Interface)
	require.Equal(e, 1001, used.Use.VLAN)
	require.Empty(e, used.Problems)
	require.Equal(e, "Free", byDevice["node2/blue/"+blue].State, "the device with the same name on the other node must be free")
	for _, node := range []string{"node1", "node2"} {
		lines := strings.Fields(e.mustShell("kubectl ndev --no-headers --pool spare --node " + node + " | awk '{print $1, $2, $4, $NF}'"))
		require.Equal(e, strings.Fields(node+" spare Free ok "+node+" spare Free ok"), lines)
	}
	require.Contains(e, e.mustShell("kubectl ndev pod "+e.ns+"/blue1"), "Nothing is missing.")

	// Create three pods that cannot start: the node has no free device, the class matches no device, and the network
	// does not exist.
	e.pod("two", "node1", "blue")
	e.pod("green", "", "green")
	e.pod("ghost", "node2", "ghost")
	e.waitForEvent("two", "cannot allocate all claims")
	e.waitForEvent("green", "cannot allocate all claims")
	e.waitForEvent("ghost", "there is no CiliumNetworkDriverNetwork of this name")
	require.Contains(e, e.mustShell("kubectl ndev pod "+e.ns+"/two -o wide"), "of 8 devices 2 match: ")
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
	e.deletePods("two", "green", "ghost")
}

// TestConnectivity runs "kubectl ndev connectivity" against a switch with one mistake at a time.
func TestConnectivity(t *testing.T) {
	e := startOnRelease(t)
	for _, n := range e.nodes {
		e.onNode(n, "ip link set "+lab.Uplink+" mtu 9000")
		e.atEnd(func() {
			e.removeVFs(n)
			e.onNode(n, "ip link set "+lab.Uplink+" mtu 1500")
		})
	}
	e.atEnd(func() {
		require.NoError(e, e.nodes[1].SetSwitchPort(e.ctx, lab.Uplink, lab.SwitchPort{}))
		e.mustShell("kubectl delete namespace probes --wait=false")
		e.deleteObjects()
	})
	e.mustShell("kubectl create namespace probes; kubectl label namespace probes pod-security.kubernetes.io/enforce=restricted")
	e.publishOnBothNodes()
	e.class("vf", "sriov-pool")
	e.network("jumbo", `{namespaceSelector: {}, vlan: 1001, mtu: 9000, policyRouting: {}, addressReuse: {mode: PodName},
		subnets: [{cidr: 10.79.0.0/24, gateway: 10.79.0.1}, {cidr: '2001:db8:79::/64', gateway: '2001:db8:79::1'}]}`)
	command := "kubectl ndev connectivity -n probes --timeout 5m " + e.networkName("jumbo")

	run := func(port lab.SwitchPort, script string, want ...string) {
		e.Helper()
		require.NoError(e, e.nodes[1].SetSwitchPort(e.ctx, lab.Uplink, port))
		out := e.mustShell("set +e; " + script + `; echo "status $?"`)
		e.Log(out)
		for _, text := range want {
			assert.Contains(e, out, text)
		}
		assert.Empty(e, e.mustShell("kubectl -n probes get pods,resourceclaims,ndaddr -o name"))
	}
	run(lab.SwitchPort{}, command+" -o json", "status 1", `"cause": "NoGateway"`, `"peers": "Passed"`,
		"node1 ens1f0, node2 ens1f0: gateway 10.79.0.1 does not answer", "gateway 2001:db8:79::1 does not answer")

	// Only a class can give a pod the gateway's address.
	e.class("router", "sriov-pool", `{"vlan": 1001, "mtu": 9000, "addresses": ["10.79.0.1/24", "2001:db8:79::1/64"]}`)
	e.template("router", e.one("router"))
	e.pod("router", e.nodes[0].Name(), "router")
	e.waitRunning("router")

	run(lab.SwitchPort{}, command, "status 0", "2 passed, 0 failed")
	run(lab.SwitchPort{DroppedVLAN: 1001}, command, "status 1", "1 passed, 1 failed",
		"\nnode2 ens1f0: VLAN 1001 reaches no other node; check the switch port (IPv4, IPv6)")
	run(lab.SwitchPort{MTU: 1500}, command, "status 1", "1 passed, 1 failed",
		"\nnode2 ens1f0: packets of 1500 bytes pass, but those of 9000 do not; raise the MTU of the switch port (IPv4, IPv6)")
	run(lab.SwitchPort{}, command+` -l kubernetes.io/hostname=node2 &
while kill -0 $! && [ -z "$(kubectl -n probes get pods -o name)" ]; do :; done
kill -TERM $!; wait $!`, "status 1", "Starting 1 probe pods", "terminated signal")
}
