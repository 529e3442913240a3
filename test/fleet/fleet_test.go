// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package fleet

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkFleet starts all agents at once. Each then starts and stops four pods with an address. Whatever the size of
// the fleet, 100 pods start at a time. They all stop at once, because Unprepare does not wait for the API server.
func BenchmarkFleet(b *testing.B) {
	const podsPerNode, concurrentPods = 4, 100
	for _, size := range []int{100, 300, 1000} {
		b.Run(fmt.Sprintf("agents=%d", size), func(b *testing.B) {
			c, requests := startCluster(b), newRequests()
			c.install(`subnets: [{cidr: 10.0.0.0/14}]`)
			b.ReportMetric(c.operatorMiB(), "empty-operator-MiB")
			agents := c.newAgents(size, requests)
			measure := func(phase string, work func()) {
				began := time.Now()
				millis := c.serverMillis(work)
				byKind, sum := requests.take()
				b.Logf("%s: %s, %v", phase, time.Since(began).Round(time.Second), byKind)
				b.ReportMetric(float64(sum)/float64(size), phase+"-requests/agent")
				b.ReportMetric(float64(byKind[throttled])/float64(size), phase+"-throttled/agent")
				b.ReportMetric(millis/float64(size), phase+"-server-ms/agent")
			}
			measure("start", func() { c.start(agents, requests) })
			pods := c.schedule(agents, podsPerNode, "claim")
			measure("pods", func() {
				each(b, pods, concurrentPods, (*pod).start)
				require.NoError(b, checkUnique(pods, nil))
				c.awaitAllocated(agents, podsPerNode)
				c.awaitUsed(len(pods))
				b.ReportMetric(c.operatorMiB(), "operator-MiB")
				each(b, pods, concurrentPods, (*pod).stop)
				c.awaitAllocated(agents, 0)
				c.awaitUsed(0)
			})
			b.ReportMetric(1000*c.stat(c.operatorPID).CPUTime()/float64(size), "operator-ms/agent")
			b.ReportMetric(0, "ns/op")
		})
	}
}
