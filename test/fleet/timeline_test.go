// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package fleet

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/testsupport/testenv"
)

// span is a time in which the agent waits for one thing.
type span struct {
	from, to   time.Time
	kind, what string
}

func (s span) took() time.Duration { return s.to.Sub(s.from) }

// The kinds of spans.
const apiRequest, fileWrite, kernelCall = "API", "file", "kernel"

// BenchmarkPeersTimeline prints where the start and the release of one pod spend their time, on a network that is 80%
// full. The API server's audit log has the requests, and strace the rest, so the agent needs no code for this.
func BenchmarkPeersTimeline(b *testing.B) {
	const rounds = 15
	testenv.Privileged(b)
	c, subnet := startCluster(b), netip.MustParsePrefix(peersSubnet)
	driver := c.installRealDriver(subnet)
	require.NoError(b, c.create("/api/v1/nodes", `{metadata: {name: `+otherNode+`}}`))
	var taken []netip.Addr
	random := rand.New(rand.NewPCG(1, 2))
	for addr := subnet.Addr().Next(); subnet.Contains(addr.Next()); addr = addr.Next() {
		if random.IntN(5) > 0 {
			taken = append(taken, addr)
		}
	}
	driver.fill(taken)
	for i, program := range []string{*agentProgram, *otherAgent} {
		if program == "" {
			continue
		}
		node, traces := c.addRealNode(fmt.Sprint("node-", i)), b.TempDir()
		driver.startAgent(node, underStrace(b, program, traces))
		pods := []*sandbox{c.newSandbox(node)}
		var starts, releases []span
		for range rounds {
			driver.schedule(pods)
			starts = append(starts, timed(b, "start", func() error { return driver.attach(pods[0]) }))
			_, err := pods[0].awaitAddress()
			require.NoError(b, err)
			driver.terminate(pods)
			releases = append(releases, timed(b, "release", func() error { return driver.release(pods[0]) }))
			driver.awaitReleased(len(taken))
		}
		waits := append(c.requestSpans(), systemCallSpans(b, traces)...)
		slices.SortFunc(waits, func(a, b span) int { return a.from.Compare(b.from) })
		for _, steps := range [][]span{starts, releases} {
			slices.SortFunc(steps, func(a, b span) int { return cmp.Compare(a.took(), b.took()) })
			fmt.Printf("\nThe median %s of %d pods through %s:\n", steps[0].what, rounds, program)
			printTimeline(b, steps[rounds/2], waits)
		}
	}
	b.ReportMetric(0, "ns/op")
}

func timed(tb testing.TB, what string, step func() error) span {
	from := time.Now()
	require.NoError(tb, step())
	return span{from: from, to: time.Now(), what: what}
}

// underStrace returns a script that runs the program, and writes a trace of each of its threads into dir.
func underStrace(tb testing.TB, program, dir string) string {
	script := filepath.Join(tb.TempDir(), "agent")
	require.NoError(tb, os.WriteFile(script, fmt.Appendf(nil, "#!/bin/sh\nexec strace -D -ff --seccomp-bpf -ttt -T -X raw "+
		"-e signal=none -e trace=sendto,sendmsg,openat,renameat,renameat2 -o %q %q \"$@\"\n",
		filepath.Join(dir, "thread"), program), 0o755))
	return script
}

// requestSpans returns the agents' requests, from their arrival at the API server to its answer.
func (c *cluster) requestSpans() (spans []span) {
	log, err := os.ReadFile(c.plane.AuditLog())
	require.NoError(c.tb, err)
	for line := range bytes.Lines(log) {
		var e struct {
			Verb                                     string
			User                                     struct{ Username string }
			ObjectRef                                struct{ Resource, Subresource string }
			ResponseStatus                           struct{ Code int }
			RequestReceivedTimestamp, StageTimestamp time.Time
		}
		if json.Unmarshal(line, &e) == nil && e.User.Username == agentUser && e.Verb != "watch" {
			spans = append(spans, span{e.RequestReceivedTimestamp, e.StageTimestamp, apiRequest, fmt.Sprintf("%s %s (%d)",
				e.Verb, filepath.Join(e.ObjectRef.Resource, e.ObjectRef.Subresource), e.ResponseStatus.Code)})
		}
	}
	return spans
}

// systemCallSpans returns the netlink requests in the traces, and each file that was written and then renamed. The
// kernel does the work of a request within the call that sends it.
func systemCallSpans(tb testing.TB, dir string) (spans []span) {
	call := regexp.MustCompile(`(?m)^(\d+\.\d+) (\w+)\((.*) <(\d+\.\d+)>$`)
	message, quoted := regexp.MustCompile(`nlmsg_type=(\w+)`), regexp.MustCompile(`"([^"]*)"`)
	var calls []span
	threads, err := filepath.Glob(filepath.Join(dir, "thread.*"))
	require.NoError(tb, err)
	for _, thread := range threads {
		trace, err := os.ReadFile(thread)
		require.NoError(tb, err)
		for _, m := range call.FindAllStringSubmatch(string(trace), -1) {
			from := time.Unix(0, 0).Add(seconds(tb, m[1]))
			calls = append(calls, span{from, from.Add(seconds(tb, m[4])), m[2], m[3]})
		}
	}
	slices.SortFunc(calls, func(a, b span) int { return a.from.Compare(b.from) })
	opened := map[string]time.Time{}
	for _, c := range calls {
		paths := quoted.FindAllStringSubmatch(c.what, 2)
		switch m := message.FindStringSubmatch(c.what); {
		case m != nil:
			spans = append(spans, span{c.from, c.to, kernelCall, netlinkRequest(m[1])})
		case c.kind == "openat" && len(paths) > 0:
			opened[paths[0][1]] = c.from
		case strings.HasPrefix(c.kind, "renameat") && len(paths) == 2 && !opened[paths[0][1]].IsZero():
			spans = append(spans, span{opened[paths[0][1]], c.to, fileWrite, "write " + fileRole(paths[1][1])})
		}
	}
	return spans
}

func seconds(tb testing.TB, text string) time.Duration {
	d, err := time.ParseDuration(text + "s")
	require.NoError(tb, err)
	return d
}

// netlinkRequest names the type of an rtnetlink message, which strace prints as a number.
func netlinkRequest(number string) string {
	n, _ := strconv.ParseUint(number, 0, 16)
	object, known := map[uint64]string{
		unix.RTM_NEWLINK: "link", unix.RTM_NEWADDR: "address", unix.RTM_NEWROUTE: "route", unix.RTM_NEWRULE: "rule",
		unix.RTM_NEWNEIGH: "neighbor", unix.RTM_NEWQDISC: "qdisc", unix.RTM_NEWNSID: "namespace ID",
	}[n&^3]
	if !known {
		return "netlink message " + number
	}
	return []string{"add or change ", "delete ", "read ", "change "}[n&3] + object
}

func fileRole(path string) string {
	if strings.Contains(path, "/dra-device-metadata/") {
		return "metadata"
	}
	dir := filepath.Base(filepath.Dir(path))
	return cmp.Or(map[string]string{
		"networkdriver": "journal", "cilium-network-driver": "journal's backup", "cdi": "CDI spec", "gates": "gate file",
		"dra-device-metadata-specs": "metadata's CDI spec",
	}[dir], dir)
}

// printTimeline prints the waits that overlap the step. Equal waits in a row share a line.
func printTimeline(tb testing.TB, step span, waits []span) {
	type line struct {
		span
		count int
		sum   time.Duration
	}
	var lines []line
	sums, rest, covered := map[string]time.Duration{}, step.took(), step.from
	for _, w := range waits {
		if w.from.Before(step.from) || w.from.After(step.to) {
			continue
		}
		if last := len(lines) - 1; last < 0 || lines[last].what != w.what {
			lines = append(lines, line{span: w})
		}
		l := &lines[len(lines)-1]
		l.count, l.sum = l.count+1, l.sum+w.took()
		// Background work can run beside a wait, so each moment counts once.
		from := slices.MaxFunc([]time.Time{w.from, covered}, time.Time.Compare)
		if to := slices.MinFunc([]time.Time{w.to, step.to}, time.Time.Compare); to.After(from) {
			sums[w.kind], rest, covered = sums[w.kind]+to.Sub(from), rest-to.Sub(from), to
		}
	}
	require.NotZero(tb, sums[kernelCall], "strace has recorded no netlink request")
	ms := func(d time.Duration) float64 { return 1000 * d.Seconds() }
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "AT MS\tTOOK MS\tCALLS\tKIND\tWHAT")
	for _, l := range lines {
		fmt.Fprintf(table, "%.1f\t%.2f\t%d\t%s\t%s\n", ms(l.from.Sub(step.from)), ms(l.sum), l.count, l.kind, l.what)
	}
	require.NoError(tb, table.Flush())
	fmt.Printf("%.1f ms in all: %.1f in the API server, %.1f for files, %.1f in the kernel, and %.1f in the agent, "+
		"in strace and in transit.\n",
		ms(step.took()), ms(sums[apiRequest]), ms(sums[fileWrite]), ms(sums[kernelCall]), ms(rest))
}
