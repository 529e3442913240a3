// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package agentdriver

import (
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/embedded"
	"github.com/cilium/networkdriver/pkg/networkdriver"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/testutils/embeddedtest"
)

// start runs the agent with an API server that has only its NodeConfig. The channel gets each write of the status.
func start(t *testing.T, dir string, args ...string) (*embeddedtest.Host, <-chan string) {
	statuses := make(chan string, 100)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case !strings.Contains(r.URL.Path, v2alpha1.NodeConfigResource):
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.Method == http.MethodPatch:
			body, _ := io.ReadAll(r.Body)
			statuses <- r.URL.Path + string(body)
		case r.URL.Query().Has("watch"):
			<-r.Context().Done()
		default:
			list := v2alpha1.CiliumNetworkDriverNodeConfigList{Items: make([]v2alpha1.CiliumNetworkDriverNodeConfig, 1)}
			list.Items[0].Name = "node-1"
			_ = json.NewEncoder(w).Encode(list)
		}
	}))
	t.Cleanup(server.Close)
	return embeddedtest.Start(t, &rest.Config{Host: server.URL}, embedded.Cell(New(func() string { return "node-1" })),
		append(args, "--enable-network-driver", "--journal-dir="+dir, "--kubelet-root-dir="+dir)...), statuses
}

func TestPanicStopsTheAgent(t *testing.T) {
	dir := t.TempDir()
	host, statuses := start(t, dir)
	require.Eventually(t, func() bool {
		const requests, registered = "cilium_networkdriver_api_requests_total", "cilium_networkdriver_registered"
		count := func(name string) int { n, _ := testutil.GatherAndCount(host.Metrics, name); return n }
		return count(requests) > 0 && count(registered) > 0 && journal.IsLocked(dir)
	}, time.Minute, 10*time.Millisecond)
	go panics.Guard(func() { panic("broken") })()
	require.Regexp(t, `"reason":"AgentFailed".*panic: broken`, <-statuses)
	require.False(t, journal.IsLocked(dir), "another agent can take over")
}

// The driver gets the kinds of the host's cells. A bad one stops the driver, and the host starts.
func TestKindOfTheHost(t *testing.T) {
	kind := cell.Provide(func() networkdriver.DeviceKindOut { return networkdriver.NewDeviceKind("dummy", nil) })
	driver := cell.Module("driver", "Driver", embedded.Cell(New(func() string { return "node-1" })))
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	host := embeddedtest.Start(t, &rest.Config{Host: server.URL}, cell.Group(kind, driver),
		"--enable-network-driver", "--journal-dir="+t.TempDir())
	host.AwaitHealth("two device managers have the name dummy")
}

// An agent that cannot start reports that in its NodeConfig, but only while no other agent serves the node.
func TestFailureReachesTheNodeConfig(t *testing.T) {
	dir := t.TempDir()
	unlock, err := journal.New(journal.Params{Logger: slog.New(slog.DiscardHandler), Dir: dir}).
		Lock(t.Context(), func(string) {})
	require.NoError(t, err)
	host, statuses := start(t, dir, "--cluster-cidrs=x")
	host.AwaitHealth(`--cluster-cidrs: "x" is not a range`)
	require.Never(t, func() bool { return len(statuses) > 0 }, 2500*time.Millisecond, 100*time.Millisecond)
	unlock()
	require.Regexp(t, `/node-1/status.*"status":"False".*"reason":"AgentFailed".*is not a range`, <-statuses)
}
