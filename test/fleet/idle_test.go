// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"flag"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

var idleTime = flag.Duration("idle", 5*time.Minute,
	"How long BenchmarkIdle measures; the default is one period of the slowest pass over pods")

// BenchmarkIdle measures what an agent costs its node while pods with macvlan interfaces run and nothing changes. Each
// program has a node for each number of pods, and all are measured at the same time.
func BenchmarkIdle(b *testing.B) {
	// This lets the announcements, probes and status writes of the pods' start end.
	const warmUp = 45 * time.Second
	testenv.Privileged(b)
	c := startCluster(b)
	driver := c.installRealDriver(netip.MustParsePrefix("10.0.0.0/20"))
	agents := map[string]int{}
	var sandboxes []*sandbox
	for name, program := range programs() {
		for _, pods := range numbersOfPods(b, "30,250") {
			node := c.addRealNode(fmt.Sprint(name, "-", pods))
			testenv.IP(b, node.netns, "address add 192.0.2.2/24 dev "+parentName)
			for i := range pods {
				sandboxes = append(sandboxes, c.newSandbox(node))
				c.addPrimary(sandboxes[len(sandboxes)-1], i)
			}
			agents[node.name] = driver.startAgent(node, program).pid
		}
	}
	driver.schedule(sandboxes)
	each(b, sandboxes, 1, driver.start)

	time.Sleep(warmUp)
	before := map[string]time.Duration{}
	for name, pid := range agents {
		before[name] = runTime(b, pid)
	}
	time.Sleep(*idleTime)
	for name, pid := range agents {
		b.ReportMetric(1000*(runTime(b, pid)-before[name]).Seconds()/idleTime.Seconds(), name+"-cpu-ms/s")
		b.ReportMetric(float64(c.stat(pid).ResidentMemory())/(1<<20), name+"-MiB")
	}
	b.ReportMetric(0, "ns/op")
}

// runTime returns the CPU time of a process. The ticks of /proc/PID/stat are too coarse for an idle process.
func runTime(tb testing.TB, pid int) time.Duration {
	const schedulerClock = 2 // CPUCLOCK_SCHED, as in clock_getcpuclockid(3)
	var used unix.Timespec
	require.NoError(tb, unix.ClockGettime(int32(^pid<<3|schedulerClock), &used))
	return time.Duration(used.Nano())
}
