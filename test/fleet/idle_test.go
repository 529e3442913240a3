// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package fleet

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/testsupport/testenv"
)

// BenchmarkIdle measures what an agent costs its node while 30 pods with macvlan interfaces run and nothing changes.
func BenchmarkIdle(b *testing.B) {
	// The first interval lets the announcements, probes and status writes of the pods' start end.
	const pods, warmUp, interval = 30, 45 * time.Second, 2 * time.Minute
	testenv.Privileged(b)
	c := startCluster(b)
	driver := c.installRealDriver(netip.MustParsePrefix(peersSubnet))
	agents := map[string]int{}
	var sandboxes []*sandbox
	for name, program := range map[string]string{"agent": *agentProgram, "other": *otherAgent} {
		if program == "" {
			continue
		}
		node := c.addRealNode(name)
		testenv.IP(b, node.netns, "address add 192.0.2.2/24 dev "+parentName)
		agents[name] = driver.startAgent(node, program).pid
		for range pods {
			sandboxes = append(sandboxes, c.newSandbox(node))
		}
	}
	driver.schedule(sandboxes)
	each(b, sandboxes, 1, func(s *sandbox) error {
		err := driver.attach(s)
		_, missing := s.awaitAddress()
		return errors.Join(err, missing)
	})

	time.Sleep(warmUp)
	before := map[string]time.Duration{}
	for name, pid := range agents {
		before[name] = runTime(b, pid)
	}
	time.Sleep(interval)
	for name, pid := range agents {
		b.ReportMetric(1000*(runTime(b, pid)-before[name]).Seconds()/interval.Seconds(), name+"-cpu-ms/s")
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
