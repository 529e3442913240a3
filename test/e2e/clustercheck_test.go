// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

// TestClusterCheck runs "kubectl ndev check" on two nodes, with a correct switch and with a port that lacks the VLAN.
func TestClusterCheck(t *testing.T) {
	e := startOnRelease(t)
	for _, n := range e.nodes {
		e.atEnd(func() { e.removeVFs(n) })
	}
	e.atEnd(func() {
		require.NoError(e, e.nodes[1].SetSwitchPort(e.ctx, lab.Uplink, lab.SwitchPort{}))
		e.mustShell("kubectl delete namespace proof --wait=false")
		e.deleteObjects()
	})
	e.mustShell("kubectl create namespace proof")
	e.mustShell("kubectl label namespace proof pod-security.kubernetes.io/enforce=restricted")
	e.publishOnBothNodes()
	e.class("vf", "sriov-pool")
	e.network("wired", `{namespaceSelector: {}, vlan: 1001, subnets: [{cidr: 10.79.0.0/24, gateway: 10.79.0.1}]}`)
	// The gateway shows which of the two ports is wrong. Only a class can give a pod its address.
	e.class("router", "sriov-pool", `{"vlan": 1001, "addresses": ["10.79.0.1/24"]}`)
	e.template("router", e.one("router"))
	before := map[*lab.Node]hostState{}
	for _, n := range e.nodes {
		e.waitVFNames(n)
		before[n] = e.hostState(n)
	}
	e.pod("router", e.nodes[0].Name(), "router")
	e.waitRunning("router")

	path := filepath.Join(t.TempDir(), "report.md")
	run := func(flags string, want ...string) (page string) {
		e.Helper()
		began := time.Now()
		out := e.mustShell("set +e; kubectl ndev check -n proof --timeout 3m --report " + path + " " + flags +
			` 2>&1 </dev/null; echo "status $?"`)
		written, err := os.ReadFile(path)
		require.NoError(e, err, out)
		e.Logf("check %s took %s:\n%s\n%s", flags, time.Since(began).Round(time.Second), out, written)
		for _, text := range want {
			assert.Contains(e, out, text)
		}
		for _, name := range []string{"node1", "node2", lab.Uplink, "sriov-pool", "wired", "proof", "10.79."} {
			assert.NotContains(e, string(written), name)
		}
		assert.Empty(e, e.mustShell("kubectl -n proof get pods,resourceclaims,ndaddr -o name"))
		return string(written)
	}
	run("", "status 0", "nodes:    2 passed, 0 failed")
	run("--devices --wiring", "status 1", "Plan:", "the plan was not confirmed", "devices:  0 passed")
	page := run("--devices --wiring --yes", "status 0", "ports: 2 passed, 0 failed", "devices:  1 passed, 0 failed")
	assert.Contains(e, page, "| 8086:10c9 | igb |")
	assert.Contains(e, page, "| vlan | works | yes | yes |")

	require.NoError(e, e.nodes[1].SetSwitchPort(e.ctx, lab.Uplink, lab.SwitchPort{DroppedVLAN: 1001}))
	page = run("--wiring --yes", "status 1", "ports: 1 passed, 1 failed",
		"node2 ens1f0: VLAN 1001 reaches no other node; check the switch port")
	assert.Contains(e, page, "| Isolated |")

	e.deletePods("router")
	for _, n := range e.nodes {
		e.requireRestored(n, before[n])
		e.waitDevices(n.Name(), "sriov-pool", vfCount)
	}
}
