// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// mixedSpec publishes the PF's VFs in the pool sriov-pool, and dummy devices in the pool fast-net.
func mixedSpec(dummies int32) v2alpha1.CiliumNetworkDriverNodeConfigSpec {
	spec := sriovSpec()
	other := dummySpec(dummies)
	spec.DeviceManagerConfigs.Dummy = other.DeviceManagerConfigs.Dummy
	spec.Pools = append(spec.Pools, other.Pools...)
	return spec
}

// logMark is a position in a daemon's log. A test reads only the lines after it, which are the lines that the test
// caused.
type logMark struct {
	path   string
	offset int64
}

// markLog returns the current end of a daemon's log.
func (e *T) markLog(n *lab.Node, daemon string) logMark {
	e.Helper()
	m := logMark{path: n.Log(daemon)}
	if info, err := os.Stat(m.path); err == nil {
		m.offset = info.Size()
	}
	return m
}

// logSince returns the log's content after the mark.
func (e *T) logSince(m logMark) string {
	e.Helper()
	data, err := os.ReadFile(m.path)
	require.NoError(e, err)
	return string(data[min(m.offset, int64(len(data))):])
}

// matchingLogLines returns the lines after the mark that contain all the given strings.
func (e *T) matchingLogLines(m logMark, words ...string) []string {
	e.Helper()
	return slices.DeleteFunc(strings.Split(e.logSince(m), "\n"), func(line string) bool { return !containsAll(line, words) })
}

// waitForLog waits for a line after the mark that contains all the given strings.
func (e *T) waitForLog(m logMark, words ...string) {
	e.Helper()
	e.eventually("log "+m.path, func() string {
		if len(e.matchingLogLines(m, words...)) > 0 {
			return ""
		}
		return fmt.Sprintf("no line contains %q", words)
	})
}

// ipMonitor is the name of the daemon that prints changes of the host's links.
const ipMonitor = "ip-monitor"

// watchLinks records every link change in the host network namespace, including the VF settings on the PF. The returned
// function stops the recording and returns the changes. The links of the pod network are recorded too, so the test must
// not start or stop pods in between.
func (e *T) watchLinks(n *lab.Node) (changes func() string) {
	e.Helper()
	m := e.markLog(n, ipMonitor)
	require.NoError(e, n.Start(e.ctx, ipMonitor, "ip", "-o", "monitor", "link"))
	stop := func() { _, _ = n.Kill(e.ctx, ipMonitor) }
	e.atEnd(stop)
	// Create and delete a link to confirm that the monitor is listening.
	e.eventually(ipMonitor, func() string {
		e.onNode(n, "ip link add fence0 type veth peer name fence0p && ip link del fence0")
		return problemIf(len(e.matchingLogLines(m, "Deleted", "fence0")) == 0, "has not reported the test's marker link yet")
	})
	return func() string {
		e.Helper()
		e.onNode(n, "ip link add fence1 type veth peer name fence1p && ip link del fence1")
		e.waitForLog(m, "Deleted", "fence1")
		stop()
		var seen []string
		for line := range strings.Lines(e.logSince(m)) {
			if !strings.Contains(line, "fence") {
				seen = append(seen, line)
			}
		}
		return strings.Join(seen, "")
	}
}

// killAgent sends SIGKILL to the node's agent. If the test does not restart the agent, the test's cleanup does.
func (e *T) killAgent(n *lab.Node) {
	e.Helper()
	_, err := n.Kill(e.ctx, deploy.Agent)
	require.NoError(e, err)
	e.atEnd(e.restartStoppedAgents)
}

// stopAgent shuts the node's agent down gracefully. If the test does not restart the agent, the test's cleanup does.
func (e *T) stopAgent(n *lab.Node) {
	e.Helper()
	state, err := n.Stop(e.ctx, deploy.Agent)
	require.NoError(e, err)
	require.Zero(e, state.Exit, "the agent's exit status")
	e.atEnd(e.restartStoppedAgents)
}

// startAgent starts the node's agent and waits until it has registered with kubelet.
func (e *T) startAgent(n *lab.Node) {
	e.Helper()
	m := e.markLog(n, deploy.Agent)
	require.NoError(e, e.StartAgent(e.ctx, n))
	e.waitForLog(m, "Registered with kubelet")
}

// pause suspends a daemon until resume is called or the test finishes.
func (e *T) pause(n *lab.Node, daemon string) (resume func()) {
	e.Helper()
	require.NoError(e, n.Signal(e.ctx, daemon, unix.SIGSTOP))
	resume = func() { require.NoError(e, n.Signal(e.ctx, daemon, unix.SIGCONT)) }
	e.atEnd(resume)
	return resume
}

// holdSandboxes blocks the CNI call of each new sandbox on the node until resume is called. The CNI call comes after
// Prepare and before the NRI hook. Suspending the whole runtime instead would also block kubelet's sync loop.
func (e *T) holdSandboxes(n *lab.Node) (resume func()) {
	e.Helper()
	e.onNode(n, `cd /opt/cni/bin && touch /run/hold && cp ptp ptp.real &&
		printf '#!/bin/sh\nwhile [ -e /run/hold ]; do sleep 0.2; done\nexec /opt/cni/bin/ptp\n' > ptp.hold &&
		chmod +x ptp.hold && mv ptp.hold ptp`)
	resume = func() {
		e.Helper()
		e.onNode(n, "cd /opt/cni/bin && if [ -e ptp.real ]; then mv ptp.real ptp; fi && rm -f /run/hold")
	}
	e.atEnd(resume)
	return resume
}
