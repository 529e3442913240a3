// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/oracle"
)

var failureLine = regexp.MustCompile(`(?m)^.*(--- FAIL|Error Trace:|Error: |Messages: |waited too long|panic: ).*$`)

// TestPackagesOnNode runs those tests of the kernel-facing packages that this machine skips, on a node that has a PF and
// every kind of link.
func TestPackagesOnNode(t *testing.T) { packagesOnNode(t, skippedOnHost) }

// TestAllPackagesOnNode also runs the other tests of these packages on the node's kernel.
func TestAllPackagesOnNode(t *testing.T) {
	packagesOnNode(t, func(*testing.T, string) []string { return []string{".*"} })
}

// notOnNode matches the tests that do not run on a node. TestWatchLinks floods a link subscription, which overflows on
// a slow node. TestConformanceOnNode runs the conformance suite. The node has no FRR, and the bridge of its kernel
// cannot play the switch of TestStaleSwitchEntryIsNoConflict. It has no nft either; TestServers covers firewalls.
// The tests of habits use no kernel, and would only be slow there.
const notOnNode = "TestWatchLinks|Conformance|Habits|FRR|StaleSwitchEntry|FirewallCutsPortOff|UnreadableFirewall"

// skippedOnHost returns the tests of a package that skip themselves or a subtest on this machine. Go's test cache
// answers for a package that has not changed.
func skippedOnHost(t *testing.T, pkg string) (tests []string) {
	host := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-v", "-skip="+notOnNode, "./"+pkg)
	host.Dir = repository
	host.Env = append(os.Environ(), "NETWORKDRIVER_REQUIRE=privileged")
	out, err := host.CombinedOutput()
	require.NoError(t, err, "%s", out)
	for _, skipped := range regexp.MustCompile(`--- SKIP: (\w+)`).FindAllSubmatch(out, -1) {
		tests = append(tests, string(skipped[1]))
	}
	return slices.Compact(tests)
}

// packagesOnNode runs the chosen tests of each package. They create and destroy VFs freely, so the node publishes no
// devices.
func packagesOnNode(t *testing.T, choose func(t *testing.T, pkg string) []string) {
	e := reserveNode(t)
	n := e.node
	e.removeVFs(n)
	// By default, the ifb module creates links of its own. They would look like a leak, and a later reboot would lose them.
	e.onNode(n, "modprobe ifb numifbs=0")
	var failures []string
	// Print the failures last, after the long dump of the node's state, so that they are easy to find.
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("--- on the node\n%s", strings.Join(failures, "\n"))
		}
	})
	e.checkRestoredAtEnd()
	for _, pkg := range []string{
		"pkg/kernel/netnamespace",
		"pkg/nic",
		"pkg/kernel/hostnet",
		"pkg/networkdriver/pod/links",
		"pkg/networkdriver/pod/routing",
		"pkg/networkdriver/pod/drift",
		"pkg/networkdriver/claim/ipam/dad",
		"pkg/networkdriver/device/devicehealth",
		"pkg/networkdriver/pod/podtraffic/xdpguard",
		"pkg/networkdriver/node/footprint/nodepath",
		"pkg/networkdriver/device/subinterface",
		"pkg/networkdriver/dummy",
		"pkg/networkdriver/device/netdev",
		"pkg/networkdriver/sriov",
	} {
		t.Run(path.Base(pkg), func(t *testing.T) {
			tests := choose(t, pkg)
			t.Log(tests)
			if len(tests) == 0 {
				return
			}
			output, status := runOnNode(t, n, pkg,
				fmt.Sprintf("-test.v -test.run='^(%s)$' -test.skip='%s'", strings.Join(tests, "|"), notOnNode))
			failures = append(failures, failureLine.FindAllString(output, -1)...)
			require.Zero(t, status, "%s", output)
			require.Contains(t, output, "--- PASS")
			require.NotContains(t, output, "--- SKIP")
		})
	}
	e.removeVFs(n)
}

// BenchmarkOnNode runs the package benchmarks that need a node's PF or kernel modules.
func BenchmarkOnNode(b *testing.B) {
	const withPF = "-test.bench=BenchmarkLab -test.benchtime=30x"
	for pkg, flags := range map[string]string{
		"pkg/networkdriver/device/subinterface":     withPF,
		"pkg/networkdriver/device/netdev":           withPF,
		"pkg/networkdriver/sriov":                   withPF,
		"pkg/networkdriver/pod/podtraffic/firewall": "-test.bench=Throughput -test.benchtime=600x",
	} {
		b.Run(path.Base(pkg), func(b *testing.B) {
			n := cluster.Nodes()[0]
			_, err := n.Run(b.Context(), "echo 0 > "+numVFs)
			require.NoError(b, err)
			output, status := runOnNode(b, n, pkg, "-test.run=NONE "+flags)
			b.Log(output)
			require.Zero(b, status)
		})
	}
}

// runOnNode builds a package's test binary, runs it on the node, and returns its output and exit status.
func runOnNode(tb testing.TB, n *lab.Node, pkg, flags string) (string, int) {
	tb.Helper()
	name := n.Name() + "-" + path.Base(pkg) + ".test" // Another node may run the same package.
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

// TestConformanceOnNode runs the conformance suite on the node's igb, and compares the results with the igb model's.
func TestConformanceOnNode(t *testing.T) {
	e := reserveNode(t)
	e.removeVFs(e.node)
	e.checkRestoredAtEnd()
	output, status := runOnNode(t, e.node, "pkg/networkdriver/sriov", "-test.v -test.run=TestLabConformance")
	e.removeVFs(e.node)
	t.Log(output)
	require.Zero(t, status)
	require.Contains(t, output, "--- PASS")
}

// TestSeedsOnNode runs a few generated cases for the kinds of link that need a node's kernel modules.
func TestSeedsOnNode(t *testing.T) { seedsOnNode(t, 30, 6, 1) }

// TestManySeedsOnNode is TestSeedsOnNode with enough cases to reach rare combinations.
func TestManySeedsOnNode(t *testing.T) { seedsOnNode(t, 200, 24, 6) }

// seedsOnNode compares the driver with the CNI plugins, a pod's paths with and without its second network, and the
// firewall with the policies.
func seedsOnNode(t *testing.T, comparisons, paths, policies int) {
	e := reserveNode(t)
	run := func(e *T, pkg, flags, want string) string {
		output, status := runOnNode(e, e.node, pkg, "-test.v -test.timeout=30m "+flags)
		require.Zero(e, status, output)
		require.Contains(e, output, want)
		return output
	}
	e.runEach([]step{
		{"Plugins", func(e *T) {
			dir, err := filepath.Abs(filepath.Join(e.ShareDir(), "plugins"))
			require.NoError(e, err)
			defer os.RemoveAll(dir)
			require.NoError(e, oracle.BuildPlugins(e.ctx, repository, dir, e.Arch()))
			run(e, "test/oracle", fmt.Sprintf("-test.run=SameAsPlugins -modules -cases=%d -plugins=%s/plugins", comparisons, lab.ShareDir),
				fmt.Sprintf("Compared %d cases", comparisons))
		}},
		{"OrdinarySockets", func(e *T) {
			e.onNode(e.node, "modprobe ipvlan")
			run(e, "pkg/networkdriver/pod/podtraffic/antispoof", fmt.Sprint("-test.run=OrdinarySockets -cases=", paths), "is a ipvlan")
		}},
		{"Paths", func(e *T) {
			run(e, "test/paths", fmt.Sprint("-test.run=TakesNothing -modules -cases=", paths),
				fmt.Sprint("--- PASS: TestSecondNetworkTakesNothing/", paths))
		}},
		// These tests need SCTP, bonds, VRFs or connection tracking for bridges.
		{"Firewall", func(e *T) {
			e.onNode(e.node, "modprobe bonding max_bonds=0 && modprobe br_netfilter")
			defer e.onNode(e.node, "modprobe -r br_netfilter")
			const tests = "TestLabStacks|TestOtherPaths|TestBridgedGuest|TestGuestFrames|TestOnePortAtBothEnds|TestRandomPolicies"
			output := run(e, "pkg/networkdriver/pod/podtraffic/firewall", fmt.Sprintf("-test.run='%s' -seeds=%d", tests, policies),
				"--- PASS: TestLabStacks")
			require.NotRegexp(e, "--- SKIP|the kernel has no|the kernel cannot", output)
		}},
	})
}
