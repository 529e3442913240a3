// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// TestConnectivity runs "kubectl ndev connectivity" against a switch with one mistake at a time.
func TestConnectivity(t *testing.T) {
	e := startChart(t)
	for _, n := range e.nodes {
		e.onNode(n, "ip link set "+lab.Uplink+" mtu 9000")
		e.atEnd(func() {
			e.waitDevices(n.Name(), "sriov-pool", 0)
			e.removeVFs(n)
			e.onNode(n, "ip link set "+lab.Uplink+" mtu 1500")
		})
	}
	e.atEnd(func() {
		require.NoError(e, e.nodes[1].SetSwitchPort(e.ctx, lab.Uplink, lab.SwitchPort{}))
		e.mustShell(`kubectl delete pods --all --timeout=2m
kubectl delete namespace probes
kubectl delete ndcc,ndnc --all --ignore-not-found`)
	})
	e.mustShell("kubectl create namespace probes; kubectl label namespace probes pod-security.kubernetes.io/enforce=restricted")
	e.publishOnBothNodes()
	e.network("jumbo", `{namespaceSelector: {}, vlan: 1001, mtu: 9000, policyRouting: {}, addressReuse: {mode: PodName},
		subnets: [{cidr: 10.79.0.0/24, gateway: 10.79.0.1}, {cidr: '2001:db8:79::/64', gateway: '2001:db8:79::1'}]}`)
	command := "kubectl ndev connectivity -n probes --timeout 3m " + e.networkName("jumbo")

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

	e.class("vf", "sriov-pool")
	e.template("router", []resourceapi.DeviceRequest{e.request("net", "vf")},
		config(`{"vlan": 1001, "mtu": 9000, "addresses": ["10.79.0.1/24", "2001:db8:79::1/64"]}`))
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
