// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

// TestCheckCommand runs "cilium-dbg networkdriver check" with the chart's privileges, on a VF and on a physical NIC.
// The node must be unchanged afterwards, also if the agent is killed while a VF is in the check's VLAN.
func TestCheckCommand(t *testing.T) {
	e := startOnRelease(t)
	n := e.node
	spec := sriovSpec()
	e.configure(n.Name(), spec)
	pool := spec.Pools[0].PoolName
	vf := slices.Sorted(maps.Keys(devices(e.waitDevices(n.Name(), pool, vfCount))))[0]
	e.waitVFNames(n)
	before := e.hostState(n)
	agent := e.agentPods()[n.Name()]
	dbg := "kubectl -n kube-system exec " + agent.Name + " -c cilium-agent -- cilium-dbg "
	requireUnchanged := func() {
		e.requireRestored(n, before)
		e.eventually("journal", func() string { return e.onNode(n, "find /run/cilium/networkdriver -name '0000-*.json'") })
		e.waitDevices(n.Name(), pool, vfCount)
	}

	out := e.mustShell(dbg + "networkdriver check")
	t.Log("\n" + out)
	require.Regexp(e, `NRI: +connected`, out)
	require.Regexp(e, lab.Uplink+` +igb +\d.* legacy +up +\d/7`, out)
	out = e.mustShell(dbg + "bugreport | tar -xzO --wildcards '*/sysfs/*' '*/links.json'")
	require.Contains(e, out, "\nvirtfn0/vendor = 0x8086\n")
	require.Contains(e, out, `"rawVFTable"`)

	out = e.mustShell(dbg + "networkdriver check --device " + vf)
	t.Log("\n" + out)
	require.Regexp(e, `\nvlan +proved +passed`, out)
	require.Regexp(e, `\ndefaultPod +proved +passed`, out)
	require.Regexp(e, `\nspoofCheck +accepted +passed`, out, "QEMU does not enforce it")
	require.Regexp(e, `\nlinkState +refused`, out)
	requireUnchanged()

	interrupted := make(chan error, 1)
	go func() {
		_, err := e.Shell(e.ctx, repository, dbg+"networkdriver check --vlan 1001 --device "+vf, nil)
		interrupted <- err
	}()

	e.onNode(n, "timeout 180 sh -c 'until ip link show "+lab.Uplink+" | grep -q vlan.1001; do sleep 0.1; done' && "+
		"kill -KILL "+pidOf(containerOf(agent)))
	require.Error(e, <-interrupted)
	requireUnchanged()

	e.configure(n.Name(), railSpec())
	e.removeVFs(n)
	before = e.hostState(n)
	for nic := range devices(e.waitDevices(n.Name(), "rails", 1)) {
		out = e.mustShell(dbg + "networkdriver check --device " + nic)
		t.Log("\n" + out)
		require.Regexp(e, `\nrebind +accepted`, out)
		require.Regexp(e, `\ndefaultPod +accepted`, out)
		require.Regexp(e, `\nvfio-pci +refused`, out, "the pool does not allow it")
	}
	e.requireRestored(n, before)
}
