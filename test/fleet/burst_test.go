// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

// BenchmarkBurstFullNetwork prepares 1,000 pods at once on ten nodes, with twice and with exactly as many addresses.
// It leaves out the attach, whose time does not depend on the addresses.
func BenchmarkBurstFullNetwork(b *testing.B) {
	const pods = 1000
	testenv.Privileged(b)
	for _, name := range slices.Sorted(maps.Keys(programs())) {
		var roomy time.Duration
		for _, addresses := range []int{2 * pods, pods} {
			b.Run(fmt.Sprintf("%s/addresses=%d", name, addresses), func(b *testing.B) {
				took := prepareAtOnce(b, programs()[name], pods, addresses)
				b.ReportMetric(took.Seconds(), "s")
				if addresses > pods {
					roomy = took
				} else if roomy > 0 {
					b.ReportMetric(took.Seconds()/roomy.Seconds(), "ratio")
					b.ReportMetric((took - roomy).Seconds(), "added-s")
				}
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

// prepareAtOnce returns the time until all pods have an address.
func prepareAtOnce(b *testing.B, program string, pods, addresses int) time.Duration {
	c := startCluster(b)
	driver := c.installRealDriverWith(
		fmt.Sprintf(`{cidr: 10.0.0.0/21, ranges: [{from: %s, to: %s}]}`, nth(0), nth(addresses-1)))
	var sandboxes []*sandbox
	for i := range activeNodes {
		node := c.addRealNode(fmt.Sprint("node-", i))
		driver.startAgent(node, program)
		for range pods / activeNodes {
			sandboxes = append(sandboxes, &sandbox{node: node})
		}
	}
	driver.schedule(sandboxes)
	cost := func() (cpuSeconds float64, requests int) {
		audit, err := os.ReadFile(c.plane.AuditLog())
		require.NoError(b, err)
		return driver.cpuSeconds() + c.cpuSeconds(c.plane.PID(lab.APIServer), c.plane.PID(lab.Etcd)),
			bytes.Count(audit, fmt.Appendf(nil, `"username":%q`, agentUser))
	}
	cpuBefore, requestsBefore := cost()
	began := time.Now()
	each(b, sandboxes, pods, func(s *sandbox) error {
		return driver.agents[s.node].kubelet.prepare(b.Context(), &driver.pods[s].pod)
	})
	took := time.Since(began)
	cpu, requests := cost()
	b.ReportMetric(cpu-cpuBefore, "cpu-s")
	b.ReportMetric(float64(requests-requestsBefore)/float64(pods), "requests/pod")
	c.awaitUsed(pods)
	return took
}

// BenchmarkBurstAfterReboot measures the peak of an agent's resident memory while all pods of its node start at once.
// Their claims and addresses are those of the previous boot.
func BenchmarkBurstAfterReboot(b *testing.B) {
	const pods = 110
	testenv.Privileged(b)
	c := startCluster(b)
	driver := c.installRealDriver(netip.MustParsePrefix(peersSubnet))
	for name, program := range programs() {
		node := c.addRealNode(name)
		before := driver.startAgent(node, program)
		var sandboxes []*sandbox
		for i := range pods {
			sandboxes = append(sandboxes, c.newSandbox(node))
			c.addPrimary(sandboxes[i], i)
		}
		driver.schedule(sandboxes)
		each(b, sandboxes, 8, func(s *sandbox) error { return before.kubelet.prepare(b.Context(), &driver.pods[s].pod) })
		require.NoError(b, unix.Kill(before.pid, unix.SIGKILL))

		began := time.Now()
		after := driver.startAgent(node, afterReboot(b, program))
		each(b, sandboxes, pods, driver.start)
		b.ReportMetric(time.Since(began).Seconds(), name+"-s")
		b.ReportMetric(c.peakMiB(after.pid), name+"-peak-MiB")
		b.ReportMetric(runTime(b, after.pid).Seconds(), name+"-cpu-s")
		require.NoError(b, unix.Kill(after.pid, unix.SIGKILL))
	}
	b.ReportMetric(0, "ns/op")
}

// afterReboot returns a script that runs the program with a new boot ID, in the mount namespace that each agent has.
func afterReboot(tb testing.TB, program string) string {
	script := filepath.Join(tb.TempDir(), "agent")
	require.NoError(tb, os.WriteFile(script, fmt.Appendf(nil, `#!/bin/sh
echo %s >/run/boot_id && mount --bind /run/boot_id /proc/sys/kernel/random/boot_id && exec %q "$@"
`, uuid.NewUUID(), program), 0o700))
	return script
}
