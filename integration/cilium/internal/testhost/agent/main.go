// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Command agent runs the agent cell in the test host, for end-to-end tests. It serves StateDB where Cilium does.
package main

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"os"

	"github.com/cilium/cilium/pkg/client"
	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"
	"github.com/spf13/pflag"

	"github.com/cilium/networkdriver/integration/cilium"
	"github.com/cilium/networkdriver/integration/cilium/internal/testhost"
	"github.com/cilium/networkdriver/pkg/httpserver"
)

func main() {
	h := testhost.New(cilium.AgentCell[testhost.Clientset](), cell.Invoke(serveStateDB))
	h.RegisterFlags(pflag.CommandLine)
	pflag.Parse()
	if err := h.Run(slog.Default()); err != nil {
		slog.Error("The test host failed", "error", err)
		os.Exit(1)
	}
}

func serveStateDB(db *statedb.DB, lc cell.Lifecycle, log *slog.Logger) {
	httpserver.Server{
		Name: "StateDB", Local: true, Handler: http.StripPrefix("/statedb", db.HTTPHandler()),
		Listen: func(context.Context) (net.Listener, error) { return net.Listen("unix", client.DefaultSockPath()) },
	}.Append(lc, log)
}
