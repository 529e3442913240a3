// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

// deviceManagers is the directory of the device managers.
const deviceManagers = "internal/agent/device/"

var failureLine = regexp.MustCompile(`(?m)^.*(--- FAIL|Error Trace:|Error: |Messages: |waited too long|panic: ).*$`)

// TestPackagesOnNode runs the tests of the kernel-facing packages on a node, which has dummy link support and a PF. The
// tests create and destroy VFs freely, so the node publishes no devices.
func TestPackagesOnNode(t *testing.T) {
	e := reserveNode(t)
	n := e.node
	e.removeVFs(n)
	// Load the ifb module now. It creates links of its own when it is loaded, which would look like a leak later.
	e.onNode(n, "ip link add e2e-ifb type ifb && ip link del e2e-ifb")
	var failures []string
	// Print the failures last, after the long dump of the node's state, so that they are easy to find.
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("--- on the node\n%s", strings.Join(failures, "\n"))
		}
	})
	e.checkRestoredAtEnd()
	for _, pkg := range []string{
		"pkg/netnamespace", "pkg/nic", "internal/kernel/hostnet", "internal/agent/podnet", "internal/agent/dad",
		"internal/agent/health",
		deviceManagers + "subinterface", deviceManagers + "dummy", deviceManagers + "netdev", deviceManagers + "sriov",
	} {
		t.Run(path.Base(pkg), func(t *testing.T) {
			// TestWatchLinks floods a link subscription, which overflows on a slow node. That test does not need the
			// lab. TestConformanceOnNode runs the conformance suite. The node has no FRR, and the bridge of its kernel
			// cannot play the switch of TestStaleSwitchEntryIsNoConflict.
			output, status := runOnNode(t, n, pkg, "-test.v -test.skip='TestWatchLinks|Conformance|FRR|StaleSwitchEntry'")
			failures = append(failures, failureLine.FindAllString(output, -1)...)
			require.Zero(t, status, "%s", output)
			require.Contains(t, output, "--- PASS")
			require.NotContains(t, output, "--- SKIP")
		})
	}
	e.removeVFs(n)
}

// BenchmarkOnNode runs the package benchmarks that need a node with a PF.
func BenchmarkOnNode(b *testing.B) {
	for _, pkg := range []string{deviceManagers + "subinterface", deviceManagers + "netdev", deviceManagers + "sriov"} {
		b.Run(path.Base(pkg), func(b *testing.B) {
			n := cluster.Nodes()[0]
			_, err := n.Run(b.Context(), "echo 0 > "+numVFs)
			require.NoError(b, err)
			output, status := runOnNode(b, n, pkg, "-test.run=NONE -test.bench=BenchmarkLab -test.benchtime=30x")
			b.Log(output)
			require.Zero(b, status)
		})
	}
}

// runOnNode builds a package's test binary, runs it on the node, and returns its output and exit status.
func runOnNode(tb testing.TB, n *lab.Node, pkg, flags string) (string, int) {
	tb.Helper()
	name := path.Base(pkg) + ".test"
	program := filepath.Join(cluster.ShareDir(), name)
	build := exec.CommandContext(tb.Context(), "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", program, "github.com/cilium/networkdriver/"+pkg)
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOARCH="+cluster.Arch())
	out, err := build.CombinedOutput()
	require.NoError(tb, err, "%s", out)
	defer os.Remove(program)
	var output bytes.Buffer
	status, err := n.Stream(tb.Context(), fmt.Sprintf("cd /tmp && NETWORKDRIVER_LAB_PF=%s NETWORKDRIVER_REQUIRE=privileged,lab %s -test.count=1 -test.timeout=10m %s",
		lab.Uplink, path.Join(lab.ShareDir, name), flags), nil, &output, &output)
	require.NoError(tb, err)
	return output.String(), status
}
