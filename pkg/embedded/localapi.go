// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package embedded

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/httpserver/localsocket"
	"github.com/cilium/networkdriver/pkg/logging"
)

const listenInterval, headerTimeout = 5 * time.Second, 5 * time.Second

// localAPI serves package debugapi. It outlasts a failure of the driver, which is when a bug report is needed.
type localAPI struct {
	db *statedb.DB
	// tables names the driver's tables.
	tables   []string
	settings map[string]string
	checks   *health.Checks
	lines    *logging.Ring
	agent    *debugapi.AgentRoutes
}

func (a localAPI) serve(ctx context.Context, module cell.Health) error {
	path := a.settings[socketFlag]
	if path == "" {
		return nil
	}
	server := &http.Server{Handler: a.handler(), ReadHeaderTimeout: headerTimeout}
	defer server.Close()
	defer context.AfterFunc(ctx, panics.Guard(func() { server.Close() }))()
	for ok := true; ok; ok = concurrency.Sleep(ctx, listenInterval) {
		listener, err := localsocket.Listen(ctx, path)
		if err == nil {
			module.OK("Serving " + path)
			err = server.Serve(listener)
		}
		if ctx.Err() == nil {
			module.Degraded("Cannot serve the local API", fmt.Errorf("--%s %s: %w", socketFlag, path, err))
		}
	}
	return nil
}

func (a localAPI) handler() http.Handler {
	settings := cell.AllSettings{}
	for name, value := range a.settings {
		settings[name] = value
	}
	mux := http.NewServeMux()
	mux.Handle("/", debugapi.NewHandler(debugapi.Params{
		DB: a.db, Checks: a.checks, Settings: settings, LastLog: a.lines, Agent: a.agent,
	}))
	// The host's tables describe the whole cluster, and do not belong in the driver's bug report.
	mux.HandleFunc("GET /dump", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if len(a.tables) == 0 { // WriteJSON would write all tables
			fmt.Fprint(w, "{}")
			return
		}
		_ = a.db.ReadTxn().WriteJSON(w, a.tables...) // This fails only if the client has disconnected.
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answered := false
		defer func() {
			if !answered {
				http.Error(w, "the request caused a panic", http.StatusInternalServerError)
			}
		}()
		defer panics.Survive()
		mux.ServeHTTP(w, r)
		answered = true
	})
}
