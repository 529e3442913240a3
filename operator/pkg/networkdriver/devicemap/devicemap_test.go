// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicemap

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/cache"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
	"github.com/cilium/networkdriver/pkg/testutils/fakecluster"
)

func sourcesOf(c *fakecluster.Cluster) Sources {
	return Sources{Slices: c.SlicesOf, Claims: c.Claims, NodeConfigs: c.NodeConfigs, Networks: c.Networks, Nodes: c.Nodes}
}

// fakeDiagnoser returns a fixed diagnosis.
type fakeDiagnoser struct{}

func (fakeDiagnoser) Diagnose(_ context.Context, namespace, pod, _ string) (*diagnosis.Diagnosis, error) {
	if pod == "ghost" {
		return nil, errors.New("get pod: not found \u202e")
	}
	return &diagnosis.Diagnosis{
		Pod:     diagnosis.PodState{Namespace: namespace, Name: pod, Phase: "Pending"},
		Missing: []diagnosis.Finding{{What: "claim net: there is no ResourceClaim", Do: "create it"}},
	}, nil
}

// viewer simulates a browser that has the map open.
type viewer struct {
	tb    testing.TB
	lines *bufio.Reader
	nodes map[string]Node
	last  General
	bytes int
}

func serve(tb testing.TB, cluster *fakecluster.Cluster) (*Map, string) {
	tb.Helper()
	m := NewMap(slog.New(slog.DiscardHandler), sourcesOf(cluster), fakeDiagnoser{}, fakecluster.GroupLabel)
	server := httptest.NewServer(m)
	tb.Cleanup(func() { server.Close(); m.Close() })
	return m, server.URL
}

func look(tb testing.TB, url string) (*viewer, context.CancelFunc) {
	tb.Helper()
	ctx, cancel := context.WithCancel(tb.Context())
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/events", nil)
	require.NoError(tb, err)
	response, err := http.DefaultClient.Do(request) // The client requests gzip by default.
	require.NoError(tb, err)
	tb.Cleanup(func() { cancel(); _ = response.Body.Close() })
	require.Equal(tb, "text/event-stream", response.Header.Get("Content-Type"))
	return &viewer{tb: tb, lines: bufio.NewReader(response.Body), nodes: map[string]Node{}}, cancel
}

// until reads updates until isSeen returns true.
func (v *viewer) until(isSeen func() bool) {
	v.tb.Helper()
	for !isSeen() {
		line, err := v.lines.ReadBytes('\n')
		require.NoError(v.tb, err)
		data, ok := bytes.CutPrefix(line, []byte("data: "))
		if !ok {
			continue
		}
		v.bytes += len(data)
		var update Update
		require.NoError(v.tb, json.Unmarshal(data, &update))
		if update.General != nil {
			v.last = *update.General
		}
		require.LessOrEqual(v.tb, len(update.Nodes), nodesAtOnce)
		for _, n := range update.Nodes {
			v.nodes[n.Name] = n
			if n.Gone {
				delete(v.nodes, n.Name)
			}
		}
	}
}

func (v *viewer) device(node, name string) Device {
	for _, d := range v.nodes[node].Devices {
		if d.ListedDevice.Device == name {
			return d
		}
	}
	return Device{}
}

func twoNodes() *fakecluster.Cluster {
	c := fakecluster.New()
	c.AddNetwork("storage", 1001)
	c.AddNode("node1", "r1", v2alpha1.SkippedDevice{Manager: "sr-iov", Device: "0000-03-00-7", Reason: "its PF carries the default route"})
	c.AddNode("node2", "r2")
	c.AddVFs("node1", "blue", "ens1f0", "03", 2)
	c.AddVFs("node2", "blue", "ens1f0", "03", 2)
	return c
}

// TestLive checks that a viewer receives the joined devices and then their changes.
func TestLive(t *testing.T) {
	c := twoNodes()
	_, url := serve(t, c)
	v, _ := look(t, url)
	v.until(func() bool { return len(v.nodes) == 2 })
	require.Equal(t, "r1", v.nodes["node1"].Group)
	require.Equal(t, General{Networks: []Network{{Name: "storage", VLAN: 1001}}, Unread: []string{}, GroupLabel: fakecluster.GroupLabel}, v.last)
	require.Equal(t, "its PF carries the default route", v.device("node1", "0000-03-00-7").Health)
	vf := fakecluster.VF("03", 1)
	require.Equal(t, "Free", v.device("node1", vf).State)

	use := fakecluster.Use{Namespace: "team-a", Pod: "app", Node: "node1", Pool: "blue", Device: vf}
	c.Claim(use)
	v.until(func() bool { return v.device("node1", vf).State == "Allotted" })
	use.State = "Attached"
	use.Network = "storage"
	use.VLAN = 1001
	c.Claim(use)
	v.until(func() bool { return v.device("node1", vf).State == "Attached" })
	require.Equal(t, "app", v.device("node1", vf).Use.Pod)
	require.Equal(t, "storage", v.device("node1", vf).Use.Network)
	require.Equal(t, "Free", v.device("node2", vf).State, "the device with the same name on the other node")

	c.Taint("node1", "blue", vf, "no-carrier")
	v.until(func() bool {
		return v.device("node1", vf).Health == "networkdriver.cilium.io/no-carrier=pf:NoSchedule"
	})
	c.Taint("node1", "blue", vf, "")
	v.until(func() bool { return v.device("node1", vf).Health == "ok" })

	// Another claim gets the device before the deletion of the first claim is observed.
	other := use
	other.Pod = "next"
	c.Claim(other)
	v.until(func() bool { return v.device("node1", vf).Use.Pod == "next" })
	c.Release("team-a", "app")
	c.StopAgent("node2")
	v.until(func() bool { return v.nodes["node2"].Agent != nil })
	require.Equal(t, "next", v.device("node1", vf).Use.Pod)
	require.Equal(t, "agent=Unknown(AgentGone)", v.device("node2", vf).Health)
	c.Release("team-a", "next")
	v.until(func() bool { return v.device("node1", vf).State == "Free" })
}

// TestWatchesOnlyWithViewers checks that nothing is watched before the first viewer arrives or after the last one
// leaves.
func TestWatchesOnlyWithViewers(t *testing.T) {
	m, url := serve(t, twoNodes())
	watched := func() bool {
		m.watches.mu.Lock()
		defer m.watches.mu.Unlock()
		return m.watches.model != nil
	}
	m.watches.linger = 0
	response, err := http.Get(url)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	require.False(t, watched())
	first, leave := look(t, url)
	second, leaveToo := look(t, url)
	first.until(func() bool { return len(first.nodes) == 2 })
	leave()
	require.Eventually(t, func() bool { return m.watches.count() == 1 }, time.Minute, 10*time.Millisecond)
	require.True(t, watched())
	second.until(func() bool { return len(second.nodes) == 2 })
	leaveToo()
	require.Eventually(t, func() bool { return !watched() }, time.Minute, 10*time.Millisecond,
		"the watches still run without a viewer")
	again, _ := look(t, url)
	again.until(func() bool { return len(again.nodes) == 2 })
}

// TestUnread checks that read errors are reported and that the remaining data is shown.
func TestUnread(t *testing.T) {
	c := twoNodes()
	c.Networks.ListError = errors.New("networks are forbidden")
	_, url := serve(t, c)
	v, _ := look(t, url)
	v.until(func() bool { return len(v.nodes) == 2 })
	v.until(func() bool { return len(v.last.Unread) == 1 })
	require.Equal(t, "Networks: networks are forbidden", v.last.Unread[0])
}

// TestCrossSiteRequests checks that another site's page cannot read the map, whichever host name it uses.
func TestCrossSiteRequests(t *testing.T) {
	m := NewMap(slog.New(slog.DiscardHandler), sourcesOf(twoNodes()), fakeDiagnoser{}, fakecluster.GroupLabel)
	defer m.Close()
	for _, tt := range []struct {
		host, path, site string
		code             int
	}{
		{"localhost:12000", "/", "", 200},
		{"LOCALHOST", "/map.js", "same-origin", 200},
		{"127.0.0.1:8080", "/map.css", "same-origin", 200},
		{"[::1]:8080", "/", "none", 200},
		{"[::1]", "/", "cross-site", 200}, // The user follows a link.
		{"localhost:1", "/pods/a/b", "", 200},
		{"localhost:1", "/pods/a/b", "cross-site", 403},
		{"localhost:1", "/events", "same-site", 403},
		{"evil.example.com:12000", "/", "", 403},
		{"localhost.evil.example.com", "/events", "", 403},
		{"127.0.0.1.nip.io", "/pods/a/b", "", 403},
		{"10.0.0.7:12000", "/", "", 403},
		{"", "/", "", 403},
		{"localhost", "/cell.go", "", 404},
		{"localhost", "/pods/a/ghost", "", 502},
	} {
		request := httptest.NewRequest(http.MethodGet, tt.path, nil)
		request.Host = tt.host
		if tt.site != "" {
			request.Header.Set("Sec-Fetch-Site", tt.site)
		}
		answer := httptest.NewRecorder()
		m.ServeHTTP(answer, request)
		require.Equal(t, tt.code, answer.Code, "%+v", tt)
		require.Equal(t, policy, answer.Header().Get("Content-Security-Policy"))
		require.NotContains(t, answer.Body.String(), "\u202e")
	}
	require.Zero(t, m.watches.count())
}

func TestPod(t *testing.T) {
	_, url := serve(t, twoNodes())
	response, err := http.Get(url + "/pods/team-a/app")
	require.NoError(t, err)
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	var pod Pod
	require.NoError(t, json.Unmarshal(data, &pod))
	require.Equal(t, "create it", pod.Missing[0].Do)
	require.True(t, strings.HasPrefix(pod.Text, "Pod team-a/app: Pending, not scheduled yet\n"), pod.Text)
}

func TestConfig(t *testing.T) {
	require.NoError(t, Config{0, "rack"}.validate())
	require.ErrorContains(t, Config{70000, "rack"}.validate(), "--network-driver-map-port: 70000 is not in 0..65535")
	require.ErrorContains(t, Config{1, "a b"}.validate(), `--network-driver-map-group-label: "a b" is not a valid label key`)
}

// BenchmarkMap opens the map on 1,000 nodes with 16 VFs each, half of them in use. It reports the CPU time to send
// everything (including the fake API's share), the bytes sent, and the memory held while the map is open.
func BenchmarkMap(b *testing.B) {
	const nodes, vfs = 1000, 16
	c := fakecluster.New()
	c.Fill(nodes, vfs)
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc) / (1 << 20)
	}
	worked := func() time.Duration {
		var usage syscall.Rusage
		require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	var held float64
	var sent int
	var took time.Duration
	for b.Loop() {
		m := newModel()
		ctx, stop := context.WithCancel(b.Context())
		b.StopTimer()
		before := heap()
		b.StartTimer()
		start := worked()
		done := make(chan struct{}, 5)
		sourcesOf(c).start(fakecluster.GroupLabel)(ctx, m, func(r *cache.Reflector) { go func() { r.RunWithContext(ctx); done <- struct{}{} }() })
		var position cursor
		seen := 0
		for sent = 0; seen < nodes; {
			update, changed := m.since(&position)
			data, err := json.Marshal(update)
			require.NoError(b, err)
			sent += len(data)
			seen += len(update.Nodes)
			if !update.More && seen < nodes {
				<-changed
			}
		}
		b.StopTimer()
		took += worked() - start
		held = heap() - before
		stop()
		for range 5 {
			<-done
		}
		runtime.KeepAlive(m)
		b.StartTimer()
	}
	b.ReportMetric(took.Seconds()/float64(b.N), "cpu-s/op")
	b.ReportMetric(held, "MiB-held")
	b.ReportMetric(float64(sent)/(1<<20), "MiB-sent")
}
