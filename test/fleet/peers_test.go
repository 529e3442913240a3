// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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

var peerRows = flag.String("peers", "default-paused,report-paused,slices-paused,default,report,slices,plain",
	"The rows of BenchmarkPeers")

// peerRatios lists the rows that are divided by each other, if both are measured.
var peerRatios = [][2]string{
	{"default-paused", "slices-paused"}, {"default-paused", "report-paused"},
	{"default", "slices"}, {"report", "slices"}, {"compared", "slices"},
}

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
	// sandboxPause stands for the time in which the runtime builds a sandbox.
	sandboxPause = 250 * time.Millisecond
)

// contender is one way to give pods a macvlan interface with an address that is unique in the cluster. Only
// attachAround and release are timed.
type contender interface {
	name() string
	// user is the name under which the nodes make API requests.
	user() string
	// cpuSeconds is the CPU time that the contender's programs have used so far.
	cpuSeconds() float64
	// fill makes these the only addresses in use.
	fill([]netip.Addr)
	schedule([]*sandbox)
	// attachAround calls buildSandbox at the point where the runtime builds the sandbox.
	attachAround(s *sandbox, buildSandbox func()) error
	terminate([]*sandbox)
	release(*sandbox) error
	awaitReleased(taken int)
}

// peer is a row of the table. Its times leave out the pause.
type peer struct {
	contender
	row   string
	pause time.Duration
}

func (p peer) name() string {
	if p.pause == 0 {
		return p.contender.name()
	}
	return p.contender.name() + ", paused"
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
	c := startCluster(b)
	subnet := netip.MustParsePrefix(peersSubnet)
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
	rows := strings.Split(*peerRows, ",")
	sides := map[string]contender{"default": probingDriver{driver}, "report": driver}
	var sliced *whereabouts
	if strings.Contains(*peerRows, "slices") || slices.Contains(rows, "plain") { // Its first build takes minutes.
		sides["plain"], sliced = c.installWhereabouts(subnet, sliceBits)
		sides["slices"] = sliced
	}
	if *otherAgent != "" {
		other := c.newRealDriver("-compared")
		for _, node := range nodes {
			require.NoError(b, c.addNode(node.name+other.suffix))
			other.startAgent(node, *otherAgent)
		}
		sides["compared"] = other
		rows = append(rows, "compared")
	}
	var peers []peer
	for _, row := range rows {
		side, isPaused := strings.CutSuffix(row, "-paused")
		require.Contains(b, sides, side, "-peers names an unknown row")
		p := peer{contender: sides[side], row: row}
		if isPaused {
			p.pause = sandboxPause
		}
		peers = append(peers, p)
	}

	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, "\nPODS\tBY\tMEDIAN\t99%\tALL\tRELEASE\tFAILED\tREQUESTS/POD\tCPU/POD\tSERVER CPU/POD")
	var sandboxes []*sandbox
	for _, count := range numbersOfPods(b, "1,50,500") {
		require.LessOrEqual(b, count, activeNodes*maxPodsPerNode)
		for len(sandboxes) < count {
			sandboxes = append(sandboxes, c.newSandbox(nodes[len(sandboxes)%activeNodes]))
		}
		pods := sandboxes[:count]
		rounds := min(max(150/count, 1), 21)
		taken := takenBefore(pods, subnet, sliced)
		results := map[string]*result{}
		for round := range rounds {
			for _, by := range peers {
				results[by.row] = cmp.Or(results[by.row], &result{})
				// Whereabouts can keep an address after a release that has timed out.
				if round == 0 || count > 1 {
					by.fill(taken)
				}
				c.runRound(by, pods, taken, results[by.row])
			}
		}
		for _, by := range peers {
			r := results[by.row]
			n := float64(count * rounds)
			fmt.Fprintf(table, "%d\t%s\t%v\t%v\t%v\t%v\t%d\t%.1f\t%.0fms\t%.0fms\n", count, by.name(),
				percentile(r.starts, 50), percentile(r.starts, 99), percentile(r.all, 50), percentile(r.releases, 50),
				r.failures, float64(r.requests)/n, 1000*r.cpu/n, 1000*r.serverCPU/n)
			if by.user() == agentUser {
				require.Zero(b, r.failures, "%s has failed", by.name())
			}
		}
		for _, pair := range peerRatios {
			if ours, theirs := results[pair[0]], results[pair[1]]; ours != nil && theirs != nil {
				b.ReportMetric(percentile(ours.all, 50).Seconds()/percentile(theirs.all, 50).Seconds(),
					fmt.Sprint(pair[0], "/", pair[1], "-of-", count))
			}
		}
	}
	b.ReportMetric(0, "ns/op")
}

// takenBefore returns random addresses that leave each slice with takenPerSlice addresses once the pods have started.
// Without whereabouts, that holds on average.
func takenBefore(pods []*sandbox, subnet netip.Prefix, sliced *whereabouts) (taken []netip.Addr) {
	const sliceSize = 1 << (32 - sliceBits)
	random := rand.New(rand.NewPCG(1, 2))
	addr := subnet.Addr()
	for range sliceCount {
		var all []netip.Addr
		for range sliceSize {
			all = append(all, addr)
			addr = addr.Next()
		}
		count := takenPerSlice - len(pods)/sliceCount
		if sliced != nil {
			pool, slice := sliced.poolOf(all[0])
			count = takenPerSlice
			for _, p := range pods {
				if pool == poolName(p.node.name+"-", slice) {
					count--
				}
			}
		}
		for _, i := range random.Perm(sliceSize - 2)[:count] {
			taken = append(taken, all[1+i])
		}
	}
	return taken
}

// runRound starts the pods at once, checks their addresses, and releases them at once. The costs cover both.
func (c *cluster) runRound(by peer, pods []*sandbox, taken []netip.Addr, r *result) {
	var mu sync.Mutex // guards used and twice
	used := map[netip.Addr]bool{}
	twice := []netip.Addr(nil)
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

	starts, all := c.atOnce(by.name(), pods, r, func(s *sandbox) error {
		if err := by.attachAround(s, func() { time.Sleep(by.pause) }); err != nil {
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
	for i := range starts {
		starts[i] -= by.pause
	}
	all -= by.pause
	require.Empty(c.tb, twice, "%s gave these addresses twice", by.name())
	time.Sleep(afterStart)
	by.terminate(pods)
	releases, _ := c.atOnce(by.name(), pods, r, by.release)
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

	r.starts = append(r.starts, starts...)
	r.releases = append(r.releases, releases...)
	r.all = append(r.all, all)
	r.cpu += by.cpuSeconds() - cpu
	requests, err := io.ReadAll(audit)
	require.NoError(c.tb, err)
	r.requests += bytes.Count(requests, fmt.Appendf(nil, `"username":%q`, by.user()))
}

// atOnce runs the step for all pods concurrently. It returns the time of each success, and the time until the last end.
func (c *cluster) atOnce(name string, pods []*sandbox, r *result, step func(*sandbox) error,
) ([]time.Duration, time.Duration) {
	servers := []int{c.plane.PID(lab.APIServer), c.plane.PID(lab.Etcd)}
	times := make([]time.Duration, len(pods))
	errs := make([]error, len(pods))
	cpu := c.cpuSeconds(servers...)
	began := time.Now()
	var running sync.WaitGroup
	for i, s := range pods {
		running.Go(func() {
			errs[i] = step(s)
			times[i] = time.Since(began)
		})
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
		c.tb.Logf("%s: %d of %d pods failed, the first with: %v", name, len(pods)-len(successes), len(pods), err)
	}
	return successes, all
}

func percentile(times []time.Duration, percent int) time.Duration {
	if len(times) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(times))[len(times)*percent/100].Round(100 * time.Microsecond)
}
