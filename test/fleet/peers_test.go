// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package fleet

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

var podCounts = flag.String("pods", "", "The numbers of pods of BenchmarkPeers or BenchmarkIdle, such as 1,50")

// numbersOfPods returns the numbers of the flag, or else the defaults.
func numbersOfPods(tb testing.TB, defaults string) (counts []int) {
	for text := range strings.SplitSeq(cmp.Or(*podCounts, defaults), ",") {
		count, err := strconv.Atoi(text)
		require.NoError(tb, err)
		counts = append(counts, count)
	}
	return counts
}

const (
	// The subnet has 16 slices. With takenPerSlice addresses in each, it is 80% full.
	peersSubnet, sliceBits, sliceCount, takenPerSlice = "10.0.0.0/22", 26, 16, 51
	// The pods are spread evenly over the first activeNodes nodes.
	activeNodes, maxPodsPerNode = 10, 50
	// afterStart lets the costs of a round include the driver's search for the next pods' addresses.
	afterStart = 500 * time.Millisecond
)

// contender is one way to give pods a macvlan interface with an address that is unique in the cluster. Only attach and
// release are timed.
type contender interface {
	name() string
	// user is the name under which the nodes make API requests.
	user() string
	// cpuSeconds is the CPU time that the contender's programs have used so far.
	cpuSeconds() float64
	// fill makes these the only addresses in use.
	fill([]netip.Addr)
	schedule([]*sandbox)
	attach(*sandbox) error
	terminate([]*sandbox)
	release(*sandbox) error
	awaitReleased(taken int)
}

// result sums up the rounds of one contender.
type result struct {
	// starts and releases have the time of each pod that succeeded. all has the time that each round's starts took.
	starts, releases, all []time.Duration
	failures, requests    int
	cpu, serverCPU        float64
}

// BenchmarkPeers compares the driver with the macvlan plugin and whereabouts, which take turns on the same nodes.
func BenchmarkPeers(b *testing.B) {
	testenv.Privileged(b)
	c, subnet := startCluster(b), netip.MustParsePrefix(peersSubnet)
	driver := c.installRealDriver(subnet)
	var nodes []*realNode
	for i := range activeNodes {
		nodes = append(nodes, c.addRealNode(fmt.Sprint("node-", i)))
		driver.startAgent(nodes[i], *agentProgram)
	}
	// These nodes have the remaining slices, and one of them has the driver's addresses that are taken from the start.
	for i := range sliceCount - activeNodes {
		require.NoError(b, c.create("/api/v1/nodes", `{metadata: {name: `+otherNode+strings.Repeat("x", i)+`}}`))
	}
	plain, sliced := c.installWhereabouts(subnet, sliceBits)
	contenders := []contender{driver, sliced, plain}
	if *otherAgent != "" {
		other := c.newRealDriver("-compared")
		for _, node := range nodes {
			require.NoError(b, c.addNode(node.name+other.suffix))
			other.startAgent(node, *otherAgent)
		}
		contenders = append(contenders, other)
	}
	contenders = append(contenders, probingDriver{driver, subnet})

	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, "\nPODS\tBY\tMEDIAN\t99%\tALL\tRELEASE\tFAILED\tREQUESTS/POD\tCPU/POD\tSERVER CPU/POD")
	var sandboxes []*sandbox
	for _, count := range numbersOfPods(b, "1,50,500") {
		require.LessOrEqual(b, count, activeNodes*maxPodsPerNode)
		for len(sandboxes) < count {
			sandboxes = append(sandboxes, c.newSandbox(nodes[len(sandboxes)%activeNodes]))
		}
		pods, rounds := sandboxes[:count], min(max(150/count, 1), 21)
		taken := takenBefore(pods, subnet, sliced)
		results := make([]result, len(contenders))
		for round := range rounds {
			for i, by := range contenders {
				// Whereabouts can keep an address after a release that has timed out.
				if round == 0 || count > 1 {
					by.fill(taken)
				}
				c.runRound(by, pods, taken, &results[i])
			}
		}
		for i, by := range contenders {
			r, n := results[i], float64(count*rounds)
			fmt.Fprintf(table, "%d\t%s\t%v\t%v\t%v\t%v\t%d\t%.1f\t%.0fms\t%.0fms\n", count, by.name(),
				percentile(r.starts, 50), percentile(r.starts, 99), percentile(r.all, 50), percentile(r.releases, 50),
				r.failures, float64(r.requests)/n, 1000*r.cpu/n, 1000*r.serverCPU/n)
		}
		require.Zero(b, results[0].failures, "the driver has failed")
		require.Zero(b, results[len(results)-1].failures, "the driver has failed with the probe")
		faster := min(percentile(results[1].all, 50), percentile(results[2].all, 50))
		b.ReportMetric(percentile(results[0].all, 50).Seconds()/faster.Seconds(), fmt.Sprintf("ratio-of-%d", count))
		if *otherAgent != "" {
			b.ReportMetric(percentile(results[3].all, 50).Seconds()/faster.Seconds(), fmt.Sprintf("compared-ratio-of-%d", count))
		}
	}
	b.ReportMetric(0, "ns/op")
}

// takenBefore returns random addresses that leave each slice with takenPerSlice addresses once the pods have started.
func takenBefore(pods []*sandbox, subnet netip.Prefix, sliced *whereabouts) (taken []netip.Addr) {
	const sliceSize = 1 << (32 - sliceBits)
	random, addr := rand.New(rand.NewPCG(1, 2)), subnet.Addr()
	for range sliceCount {
		var all []netip.Addr
		for range sliceSize {
			all, addr = append(all, addr), addr.Next()
		}
		pool, slice := sliced.poolOf(all[0])
		count := takenPerSlice
		for _, p := range pods {
			if pool == poolName(p.node.name+"-", slice) {
				count--
			}
		}
		for _, i := range random.Perm(sliceSize - 2)[:count] {
			taken = append(taken, all[1+i])
		}
	}
	return taken
}

// runRound starts the pods at once, checks their addresses, and releases them at once. The costs cover both.
func (c *cluster) runRound(by contender, pods []*sandbox, taken []netip.Addr, r *result) {
	var mu sync.Mutex // guards used and twice
	used, twice := map[netip.Addr]bool{}, []netip.Addr(nil)
	for _, addr := range taken {
		used[addr] = true
	}
	by.schedule(pods)
	audit, err := os.Open(c.plane.AuditLog())
	require.NoError(c.tb, err)
	defer audit.Close()
	_, err = audit.Seek(0, io.SeekEnd)
	require.NoError(c.tb, err)
	cpu := by.cpuSeconds()

	starts, all := c.atOnce(by, pods, r, func(s *sandbox) error {
		if err := by.attach(s); err != nil {
			return err
		}
		addr, err := s.awaitAddress()
		mu.Lock()
		defer mu.Unlock()
		if err == nil && used[addr] {
			twice = append(twice, addr)
		}
		used[addr] = true
		return err
	})
	require.Empty(c.tb, twice, "%s gave these addresses twice", by.name())
	time.Sleep(afterStart)
	by.terminate(pods)
	releases, _ := c.atOnce(by, pods, r, by.release)
	by.awaitReleased(len(taken))
	// A failed release has been counted, and must not leave its interface to the next round.
	left := 0
	for _, s := range pods {
		if link, err := s.links.LinkByName(podIfName); err == nil {
			left++
			require.NoError(c.tb, s.links.LinkDel(link))
		}
	}
	require.LessOrEqual(c.tb, left, len(pods)-len(releases), "%s has left interfaces in pods", by.name())

	r.starts, r.releases, r.all = append(r.starts, starts...), append(r.releases, releases...), append(r.all, all)
	r.cpu += by.cpuSeconds() - cpu
	requests, err := io.ReadAll(audit)
	require.NoError(c.tb, err)
	r.requests += bytes.Count(requests, fmt.Appendf(nil, `"username":%q`, by.user()))
}

// atOnce runs the step for all pods concurrently. It returns the time of each success, and the time until the last end.
func (c *cluster) atOnce(by contender, pods []*sandbox, r *result, step func(*sandbox) error) ([]time.Duration, time.Duration) {
	servers := []int{c.plane.PID(lab.APIServer), c.plane.PID(lab.Etcd)}
	times, errs := make([]time.Duration, len(pods)), make([]error, len(pods))
	cpu, began := c.cpuSeconds(servers...), time.Now()
	var running sync.WaitGroup
	for i, s := range pods {
		running.Go(func() { errs[i], times[i] = step(s), time.Since(began) })
	}
	running.Wait()
	all := time.Since(began)
	r.serverCPU += c.cpuSeconds(servers...) - cpu
	var successes []time.Duration
	for i, err := range errs {
		if err == nil {
			successes = append(successes, times[i])
		}
	}
	if err := cmp.Or(errs...); err != nil {
		r.failures += len(pods) - len(successes)
		c.tb.Logf("%s: %d of %d pods failed, the first with: %v", by.name(), len(pods)-len(successes), len(pods), err)
	}
	return successes, all
}

func percentile(times []time.Duration, percent int) time.Duration {
	if len(times) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(times))[len(times)*percent/100].Round(100 * time.Microsecond)
}
