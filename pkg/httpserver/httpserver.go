// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package httpserver runs the HTTP servers of a program in the lifecycle of its Hive.
package httpserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/cilium/hive/cell"
)

// Server describes an HTTP server.
type Server struct {
	// Name identifies the server in the log, such as "metrics".
	Name string
	// Flag is the name of the flag that sets the address. A listen error names it.
	Flag    string
	Handler http.Handler
	// Local means that only trusted clients can connect, such as root on the node or a user with port-forward
	// permission. A local server has no read or write timeout and no connection limit.
	Local  bool
	Listen func(context.Context) (net.Listener, error)
}

// TCP returns a [Server.Listen] function for a TCP address.
func TCP(address string) func(context.Context) (net.Listener, error) {
	return func(ctx context.Context) (net.Listener, error) {
		return (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	}
}

const (
	// maxConnections limits open connections. A cluster's Prometheus servers and probes need far fewer.
	maxConnections = 64
	maxHeaderBytes = 16 << 10
	// These timeouts limit a request's header, its body and the response. By default, Prometheus gives up on a scrape
	// after ten seconds.
	headerTimeout = 5 * time.Second
	readTimeout   = 10 * time.Second
	writeTimeout  = 30 * time.Second
	// idleTimeout lets a client that polls every minute keep its connection.
	idleTimeout = 90 * time.Second
)

// server builds the HTTP server. A server that is not local needs limits, because anyone who can reach the node can
// connect without authentication.
func (s Server) server() *http.Server {
	server := &http.Server{
		Handler: s.Handler, ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
	}
	if !s.Local {
		server.ReadTimeout = readTimeout
		server.WriteTimeout = writeTimeout
		server.ConnState = newConnections(maxConnections).changed
	}
	return server
}

// Append runs the server for the lifetime of the program. At shutdown, requests get one second to finish.
func (s Server) Append(lc cell.Lifecycle, log *slog.Logger) {
	server := s.server()
	lc.Append(cell.Hook{
		OnStart: func(ctx cell.HookContext) error {
			listener, err := s.Listen(ctx)
			if err != nil {
				return fmt.Errorf("--%s: %w", s.Flag, err)
			}
			log.Info("Serving "+s.Name, "address", listener.Addr())
			go func() {
				if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
					log.Error("Stopped serving "+s.Name, "error", err)
				}
			}()
			return nil
		},
		OnStop: func(ctx cell.HookContext) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			if err := server.Shutdown(ctx); err != nil {
				return server.Close()
			}
			return nil
		},
	})
}
