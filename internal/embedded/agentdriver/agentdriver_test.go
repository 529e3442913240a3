// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package agentdriver

import (
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/journal"
	"github.com/cilium/networkdriver/internal/embedded"
	"github.com/cilium/networkdriver/internal/embedded/embeddedtest"
)

// An agent that cannot start reports that in its NodeConfig, but only while no other agent serves the node.
func TestFailureReachesTheNodeConfig(t *testing.T) {
	t.Parallel()
	var served atomic.Bool
	statuses := make(chan string, 100)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case r.Method == http.MethodPatch:
			if served.Load() {
				t.Error("the failed agent wrote the status of the one that serves")
			}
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
	dir := t.TempDir()
	unlock, err := journal.New(journal.Params{Logger: slog.New(slog.DiscardHandler), Dir: dir}).
		Lock(t.Context(), func(string) {})
	require.NoError(t, err)
	served.Store(true)

	host := embeddedtest.Start(t, &rest.Config{Host: server.URL}, embedded.Cell(New(func() string { return "node-1" })),
		"--enable-network-driver", "--journal-dir="+dir, "--cluster-cidrs=x")
	host.AwaitHealth(`--cluster-cidrs: "x" is not a range`)
	require.Never(t, func() bool { return len(statuses) > 0 }, 2500*time.Millisecond, 100*time.Millisecond)
	served.Store(false)
	unlock()
	require.Regexp(t, `/node-1/status.*"status":"False".*"reason":"AgentFailed".*is not a range`, <-statuses)
}
