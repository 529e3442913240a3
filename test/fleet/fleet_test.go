// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkFleet starts all agents at once. Each then starts and stops four pods with an address. Whatever the size of
// the fleet, 100 pods start at a time. They all stop at once, because Unprepare does not wait for the API server. While
// the pods run, all agents lose their connections once.
func BenchmarkFleet(b *testing.B) {
	const podsPerNode, concurrentPods = 4, 100
	for _, size := range []int{100, 300, 1000} {
		b.Run(fmt.Sprintf("agents=%d", size), func(b *testing.B) {
			c := startCluster(b)
			requests := newRequests()
			c.install(`subnets: [{cidr: 10.0.0.0/14}]`)
			b.ReportMetric(c.operatorMiB(), "empty-operator-MiB")
			agents := c.newAgents(size, requests)
			totals := map[string]float64{}
			measure := func(phase string, work func()) {
				began := time.Now()
				millis := c.serverMillis(work)
				byKind, sum := requests.take()
				b.Logf("%s: %s, %v", phase, time.Since(began).Round(time.Second), byKind)
				totals[phase+"-requests"] += float64(sum)
				totals[phase+"-throttled"] += float64(byKind[throttled])
				totals[phase+"-server-ms"] += millis
			}
			measure("start", func() { c.start(agents, requests) })
			pods := c.schedule(agents, podsPerNode, "claim")
			measure("pods", func() {
				each(b, pods, concurrentPods, (*pod).start)
				require.NoError(b, checkUnique(pods, nil))
				c.awaitAllocated(agents, podsPerNode)
				c.awaitUsed(len(pods))
				b.ReportMetric(c.operatorMiB(), "operator-MiB")
			})
			measure("reconnect", func() { c.reconnect(agents, len(pods), requests) })
			measure("pods", func() {
				each(b, pods, concurrentPods, (*pod).stop)
				c.awaitAllocated(agents, 0)
				c.awaitUsed(0)
			})
			totals["needless-checks"] = c.countAsked(agents)
			for name, total := range totals {
				b.ReportMetric(total/float64(size), name+"/agent")
			}
			b.ReportMetric(1000*c.stat(c.operatorPID).CPUTime()/float64(size), "operator-ms/agent")
			b.ReportMetric(0, "ns/op")
		})
	}
}
