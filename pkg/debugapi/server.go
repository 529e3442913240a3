// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package debugapi is the local API of the agent and the operator, for administrators and probes. It serves HTTP on a
// Unix socket that only root can access.
//
//	GET /dump          all StateDB tables, {"table": [rows]}
//	GET /dump/TABLE    one table, {"table": [rows]}
//	GET /query, /changes/TABLE  the rest of StateDB's own API
//	GET /statedb/...   StateDB's API again, where Cilium's cilium-dbg expects it
//	GET /config        the flags and their values, {"flag": "value"}
//	GET /log           the last lines of the log, as text
//	GET /version       the program's version, as text
//	/networkdriver...  the routes of the agent, see [AgentRoutes]
//	GET /healthz       200 when the agent is alive, else 503; the body is a [health.Status]
//	GET /readyz        200 when the agent can serve, else 503; the same body
package debugapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"
	"github.com/spf13/pflag"

	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/httpserver"
	"github.com/cilium/networkdriver/pkg/httpserver/localsocket"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/version"
)

const (
	// DefaultSocketPath is where the program serves this API.
	DefaultSocketPath = "/var/run/cilium/cilium.sock"
	// DefaultShellSocketPath is where the program serves Hive's shell.
	DefaultShellSocketPath = "/var/run/cilium/shell.sock"
)

// Cell serves the API.
var Cell = cell.Module(
	"debug-api",
	"Local API on a unix socket",

	cell.Config(Config{SocketPath: DefaultSocketPath}),
	cell.Provide(func() *AgentRoutes { return &AgentRoutes{} }),
	cell.Invoke(protectShellSocket, serve),
)

// Config specifies where the API listens.
type Config struct {
	SocketPath string
}

// Flags implements [cell.Flagger].
func (c Config) Flags(flags *pflag.FlagSet) {
	flags.String("socket-path", c.SocketPath, "Path of the unix socket for cilium-dbg")
}

// Params are the sources of the API's data.
type Params struct {
	cell.In

	DB       *statedb.DB
	Checks   *health.Checks
	Settings cell.AllSettings
	// LastLog holds the most recent log lines. It is nil if the program does not retain any.
	LastLog *logging.Ring `optional:"true"`
	Agent   *AgentRoutes
}

// AgentRoutes connects the API to the agent, whose code the operator must not contain. The driver's cell sets Handler
// before the program starts.
type AgentRoutes struct{ Handler http.Handler }

// ServeHTTP answers for the agent. A program without one has no devices and no interfaces.
func (a *AgentRoutes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case a.Handler != nil:
		a.Handler.ServeHTTP(w, r)
	case r.URL.Path == "/networkdriver/check", r.URL.Path == "/networkdriver/tap":
		WriteJSON(w, http.StatusNotFound, Error{
			"this program does not run the network driver: run the command in the container of an enabled agent"})
	default:
		WriteJSON(w, http.StatusOK, []any{})
	}
}

// NewHandler returns the API.
func NewHandler(p Params) http.Handler {
	db := p.DB
	mux := http.NewServeMux()
	mux.Handle("/", db.HTTPHandler())
	mux.Handle("/statedb/", http.StripPrefix("/statedb", db.HTTPHandler()))
	mux.HandleFunc("GET /dump/{table}", func(w http.ResponseWriter, r *http.Request) {
		// StateDB would treat an unknown table as an empty one.
		if name := r.PathValue("table"); db.GetTable(db.ReadTxn(), name) == nil {
			WriteJSON(w, http.StatusNotFound, unknownTable(db, name))
			return
		}
		db.HTTPHandler().ServeHTTP(w, r)
	})
	for _, path := range []string{"/networkdriver", "/networkdriver/interfaces", "/networkdriver/check", "/networkdriver/tap"} {
		mux.Handle(path, p.Agent)
	}
	mux.HandleFunc("GET /config", func(w http.ResponseWriter, r *http.Request) {
		values := make(map[string]string, len(p.Settings))
		for name, value := range p.Settings {
			values[name] = fmt.Sprint(value)
		}
		WriteJSON(w, http.StatusOK, values)
	})
	mux.HandleFunc("GET /version", func(w http.ResponseWriter, r *http.Request) { writeText(w, []byte(version.String())) })
	mux.HandleFunc("GET /log", func(w http.ResponseWriter, r *http.Request) {
		if p.LastLog == nil {
			WriteJSON(w, http.StatusNotFound, Error{"the program does not retain its log"})
			return
		}
		writeText(w, p.LastLog.Lines())
	})
	p.Checks.AddRoutes(mux)
	return mux
}

func writeText(w http.ResponseWriter, text []byte) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	// This fails only if the client has disconnected.
	_, _ = w.Write(text)
}

// Error is the body of an error response.
type Error struct {
	Message string `json:"message"`
}

func unknownTable(db *statedb.DB, name string) Error {
	var names []string
	for _, table := range db.GetTables(db.ReadTxn()) {
		names = append(names, table.Name())
	}
	return Error{fmt.Sprintf("there is no table %q; the tables are %q", name, names)}
}

// WriteJSON sends a response.
func WriteJSON(w http.ResponseWriter, code int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	// This fails only if the client has disconnected.
	_ = json.NewEncoder(w).Encode(body)
}

func serve(c Config, p Params, lc cell.Lifecycle, log *slog.Logger) {
	if c.SocketPath == "" {
		return
	}
	httpserver.Server{
		Name: "the local API", Flag: "socket-path", Handler: NewHandler(p), Local: true,
		Listen: func(ctx context.Context) (net.Listener, error) { return listen(ctx, c.SocketPath) },
	}.Append(lc, log)
}

// protectShellSocket fails the start if the shell's socket is in use, because Hive's shell would replace it.
// The check precedes all start hooks, so it never finds the program's own shell.
func protectShellSocket(settings cell.AllSettings) error {
	const flag = "shell-sock-path"
	if path, _ := settings[flag].(string); path != "" {
		if conn, err := net.Dial("unix", path); err == nil {
			conn.Close()
			return fmt.Errorf("--%s: %w", flag, errInUse(path))
		}
	}
	return nil
}

func errInUse(path string) error {
	return fmt.Errorf("another process listens on %s: is the program running twice? Beside Cilium, which uses the "+
		"same default paths, set both --socket-path and --shell-sock-path", path)
}

func listen(ctx context.Context, path string) (net.Listener, error) {
	listener, err := localsocket.Listen(ctx, path)
	if errors.Is(err, localsocket.ErrInUse) {
		return nil, errInUse(path)
	}
	return listener, err
}
