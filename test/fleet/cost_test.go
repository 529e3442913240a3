// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/hostnode"
)

const defaultNetwork = `subnets: [{cidr: 10.0.0.0/22}]`

// The parts of a [meteredNode.sample].
const (
	ofStart = "start"
	ofEnd   = "end"
	ofPlain = "no claim"
	ofIdle  = "idle"
)

// samples has the usages of each part.
type samples map[string][]usage

// sample runs a pod with a claim and one without, and then idles for as long as it has waited after the latter.
func (n *meteredNode) sample(into samples) {
	start, end := n.runPod()
	into[ofStart] = append(into[ofStart], start)
	into[ofEnd] = append(into[ofEnd], end)
	into[ofPlain] = append(into[ofPlain], n.runPlainPod())
	into[ofIdle] = append(into[ofIdle], n.measure(func() { time.Sleep(afterStart) }))
}

func (s samples) sorted(part, item string) (values []float64) {
	for _, used := range s[part] {
		values = append(values, used[item])
	}
	slices.Sort(values)
	return values
}

// exceeding describes each item of which even the cheapest sample has more than the limit.
func (s samples) exceeding(limits map[string]usage) (excess []string) {
	for part, items := range limits {
		for item, limit := range items {
			if least := s.sorted(part, item)[0]; least > limit {
				excess = append(excess, fmt.Sprintf("%s, %s: %.0f, limit %.0f", part, item, least, limit))
			}
		}
	}
	slices.Sort(excess)
	return excess
}

// TestAPICostOfOnePod keeps a feature from adding to every pod's cost unseen. Before you raise a limit, try to do
// without the work, and then update the table in Documentation/contributing/benchmarks.md.
func TestAPICostOfOnePod(t *testing.T) {
	limits := map[string]usage{
		ofStart: {
			apiRequests: 6, namespaces: 0, threads: 0, entries: 44, sockets: 40, rtnetlink: 96, nftables: 4,
			filesOpened: 85, filesWritten: 9, systemCalls: 1450, allocatedKiB: 2400,
		},
		ofEnd: {
			apiRequests: 2, namespaces: 0, threads: 0, entries: 4, sockets: 5, rtnetlink: 6, nftables: 0,
			filesOpened: 18, filesWritten: 4, systemCalls: 320, allocatedKiB: 550,
		},
		ofPlain: {
			apiRequests: 0, threads: 0, entries: 0, sockets: 0, rtnetlink: 0, nftables: 0, filesOpened: 0,
			systemCalls: 70, allocatedKiB: 300,
		},
	}
	// The agent's periodic work adds to some samples, and so does a busy machine on which the attach meets the probe.
	const maxSamples = 12
	testenv.Privileged(t)
	requireThreadsAreCounted(t)
	driver := startCluster(t).installForMacvlan(defaultNetwork)
	driver.hook = build(t, repository, "./cmd/networkdriver-hook")
	node := driver.addMeteredNode("node", build(t, repository, "./cmd/cilium-agent"))

	first, _ := node.runPod()
	for item := range limits[ofStart] {
		if item == threads { // The agent may have an idle thread, so this item has its own control.
			continue
		}
		assert.Positive(t, first[item], "the node's first pod needs some of each, so the test cannot count %s", item)
	}
	seen := samples{}
	for range maxSamples {
		node.sample(seen)
		if len(seen.exceeding(limits)) == 0 {
			break
		}
	}
	require.Empty(t, seen.exceeding(limits))
}

// requireThreadsAreCounted uses up this program's idle threads until Go has to start one.
func requireThreadsAreCounted(t *testing.T) {
	own := countSyscalls(t, os.Getpid())
	require.Eventually(t, func() bool {
		runtime.LockOSThread() // Each attempt has its own goroutine, and the thread ends with it.
		return own.newThreads() > 0
	}, 30*time.Second, time.Millisecond, "the test cannot count %s", threads)
}

// BenchmarkPodCost prints what one pod costs an agent, as the median and the mean of some pods. Programs take turns.
func BenchmarkPodCost(b *testing.B) {
	testenv.Privileged(b)
	require.NotEmpty(b, *agentProgram, "Run this benchmark with make, which sets -agent.")
	b.Run("subnet", func(b *testing.B) { benchmarkPodCost(b, defaultNetwork, func(*realNode) {}) })
	b.Run("dhcp", func(b *testing.B) {
		benchmarkPodCost(b, `dhcp: {}`, func(node *realNode) {
			testenv.IP(b, node.lan, "address add 10.0.0.1/22 dev port")
			hostnode.StartDaemon(b, testenv.Command(b, node.lan, "dnsmasq", "--no-daemon", "--conf-file=/dev/null",
				"--port=0", "--no-ping", "--leasefile-ro", "--dhcp-range=10.0.1.1,10.0.3.250,1h"))
		})
	})
}

func benchmarkPodCost(b *testing.B, networkFields string, serve func(*realNode)) {
	driver := startCluster(b).installForMacvlan(networkFields)
	nodes := map[string]*meteredNode{}
	seen := map[string]samples{}
	for name, program := range programs() {
		nodes[name] = driver.addMeteredNode(name, program)
		seen[name] = samples{}
		serve(nodes[name].node)
		nodes[name].runPod() // The first pod also pays for what the node needs once.
	}
	for range numbersOfPods(b, "15")[0] {
		for name, node := range nodes {
			node.sample(seen[name])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		seen[name].print(name)
		b.ReportMetric(float64(driver.stat(nodes[name].agent.pid).ResidentMemory())/(1<<20), name+"-MiB")
	}
	b.ReportMetric(0, "ns/op")
}

func (s samples) print(title string) {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer table.Flush()
	parts := []string{ofStart, ofEnd, ofPlain, ofIdle}
	fmt.Fprint(table, "\n", title)
	for _, part := range parts {
		fmt.Fprint(table, "\t", part)
	}
	for _, item := range slices.Sorted(maps.Keys(s[ofStart][0])) {
		fmt.Fprint(table, "\n", item)
		for _, part := range parts {
			values := s.sorted(part, item)
			sum := 0.0
			for _, value := range values {
				sum += value
			}
			fmt.Fprintf(table, "\t%.1f (%.1f)", values[len(values)/2], sum/float64(len(values)))
		}
	}
	fmt.Fprintln(table)
}
