// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// TestNodeConfigNotMet checks configuration errors that only the node can detect. The Degraded condition names the
// field, the limit and the reason, and the rest of the configuration is applied. The agent keeps running and does not
// retry in a busy loop.
func TestNodeConfigNotMet(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	m := e.markLog(n, deploy.Agent)
	spec := mixedSpec(2)
	spec.DeviceManagerConfigs.SRIOV.Ifaces = []v2alpha1.SRIOVDeviceConfig{
		{IfName: "ens9f9", VfCount: 2},
		{IfName: "mgmt0", VfCount: 2},
		{IfName: lab.Uplink, VfCount: 200},
	}
	e.configure(e.node.Name(), spec)
	limit := e.onNode(n, "cat /sys/class/net/"+lab.Uplink+"/device/sriov_totalvfs")
	e.waitDegraded(e.node.Name(),
		"sriov.ifaces[0].ifName: PF ens9f9: the node has no interface of this name",
		"sriov.ifaces[1].ifName: PF mgmt0: the interface is not an SR-IOV physical function",
		fmt.Sprintf("sriov.ifaces[2].vfCount: PF %s: 200 VFs are wanted, it supports at most %s (sriov_totalvfs)", lab.Uplink, limit))
	e.waitDevices(e.node.Name(), "sriov-pool", vfCount)
	e.waitDevices(e.node.Name(), "fast-net", 2)
	busy := e.cpuTime(n)
	since := time.Now()

	e.class("vf", "sriov-pool")
	e.template("vf", e.one("vf"), config(`{"vlan": 1001, "podIfName": "vf0"}`))
	e.class("dummy", "fast-net")
	e.template("dummy", e.one("dummy"), config(`{"podIfName": "dum0"}`))
	e.pod("vf", e.node.Name(), "vf")
	e.pod("dummy", e.node.Name(), "dummy")
	e.waitRunning("vf", "dummy")
	used := e.cpuTime(n) - busy
	require.Less(e, used, time.Since(since)/3, "the agent uses too much CPU")
	require.Len(e, e.matchingLogLines(m, "SR-IOV configuration cannot be met"), 3, "each problem must be logged once")

	// If vfCount differs from the PF's current number of VFs, the agent leaves the VFs alone. Some of them are in use.
	more := mixedSpec(2)
	more.DeviceManagerConfigs.SRIOV.Ifaces[0].VfCount = vfCount + 2
	for range 2 {
		e.configure(e.node.Name(), more)
		e.waitDegraded(e.node.Name(), fmt.Sprintf("sriov.ifaces[0].vfCount: PF %s: %d VFs are wanted and it has %d", lab.Uplink, vfCount+2, vfCount))
		require.Equal(e, strconv.Itoa(vfCount), e.onNode(n, "cat "+numVFs))
		require.Empty(e, e.interfaceProblem("vf", "vf0"))
		require.Len(e, e.allocations(n), 2)
		e.stopAgent(n)
		e.startAgent(n)
		require.Len(e, e.allocations(n), 2)
	}

	// A valid configuration clears the condition.
	e.configure(e.node.Name(), mixedSpec(2))
	e.mustShell("kubectl wait --for=condition=Degraded=False --timeout=3m ndnc/" + n.Name())
}

// waitDegraded waits until the NodeConfig is Degraded and the condition's message contains all the given strings.
func (e *T) waitDegraded(node string, messages ...string) {
	e.Helper()
	e.eventually("NodeConfig of "+node, func() string {
		c := meta.FindStatusCondition(e.configStatus(node).Conditions, v2alpha1.ConditionDegraded)
		return problemIf(c == nil || c.Status != metav1.ConditionTrue || !containsAll(c.Message, messages),
			fmt.Sprintf("want it degraded with %q: %+v", messages, c))
	})
}

// cpuTime returns the CPU time that the node's agent has used.
func (e *T) cpuTime(n *lab.Node) time.Duration {
	e.Helper()
	state, err := n.Process(e.ctx, deploy.Agent)
	require.NoError(e, err)
	require.True(e, state.Running, "the agent has exited")
	return e.cpuTimeOf(n, strconv.Itoa(state.PID))
}

// cpuTimeOf takes the ID of a process, or a shell expression for it.
func (e *T) cpuTimeOf(n *lab.Node, pid string) time.Duration {
	e.Helper()
	// utime and stime of proc(5), in ticks of 10 ms.
	stat := strings.Fields(e.onNode(n, "cat /proc/"+pid+"/stat"))
	user, err := strconv.Atoi(stat[13])
	require.NoError(e, err)
	system, err := strconv.Atoi(stat[14])
	require.NoError(e, err)
	return time.Duration(user+system) * 10 * time.Millisecond
}
