// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package httpserver

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// start serves a page, and returns the address.
func start(t *testing.T, s Server) string {
	t.Helper()
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("scraped")) })
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := s.server()
	server.ReadHeaderTimeout = 0
	server.ReadTimeout = 0 // Only the connection limit closes connections here.
	done := make(chan error)
	go func() { done <- server.Serve(listener) }()
	t.Cleanup(func() {
		require.NoError(t, server.Close())
		require.ErrorIs(t, <-done, http.ErrServerClosed)
	})
	return listener.Addr().String()
}

func dial(t *testing.T, address, sent string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	_, err = conn.Write([]byte(sent))
	require.NoError(t, err)
	return conn
}

func scrape(t *testing.T, address string) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + address + "/metrics")
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Equal(t, "scraped", string(body))
}

// TestIdleConnections checks that a client that holds silent or half-open requests cannot lock others out or exceed the
// limit.
func TestIdleConnections(t *testing.T) {
	for name, sent := range map[string]string{"silent": "", "half a request": "GET /metrics HTTP/1.1\r\nHost: "} {
		t.Run(name, func(t *testing.T) {
			address := start(t, Server{})
			var held []net.Conn
			for range 50 {
				held = append(held, dial(t, address, sent))
			}
			scrape(t, address)
			for range maxConnections + 50 {
				held = append(held, dial(t, address, sent))
			}
			scrape(t, address)
			// The oldest connections were closed to admit the newer ones.
			for _, conn := range held[:50] {
				require.NoError(t, conn.SetReadDeadline(time.Now().Add(30*time.Second)))
				_, err := io.ReadAll(conn)
				if err != nil {
					require.ErrorContains(t, err, "reset by peer")
				}
			}
			scrape(t, address)
		})
	}
}

// traced returns a context for r that records the local address of the connection used.
func traced(r *http.Request, into map[string]bool) context.Context {
	return httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) { into[info.Conn.LocalAddr().String()] = true },
	})
}

// TestUsedConnectionStays checks that an active connection survives while other clients hold idle ones.
func TestUsedConnectionStays(t *testing.T) {
	address := start(t, Server{})
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	local := map[string]bool{}
	for range 4 {
		for range maxConnections / 2 {
			dial(t, address, "")
		}
		scrape(t, address) // Connections are accepted in order.
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/metrics", nil)
		require.NoError(t, err)
		response, err := client.Do(request.WithContext(traced(request, local)))
		require.NoError(t, err)
		_, err = io.Copy(io.Discard, response.Body)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
	}
	require.Len(t, local, 1, "one connection for all requests")
}

// TestTimeouts checks that every wait for a client has a timeout.
func TestTimeouts(t *testing.T) {
	for _, s := range []*http.Server{Server{}.server(), Server{Local: true}.server()} {
		require.NotZero(t, s.ReadHeaderTimeout)
		require.NotZero(t, s.IdleTimeout)
		require.NotZero(t, s.MaxHeaderBytes)
	}
	require.NotZero(t, Server{}.server().ReadTimeout)
	require.NotZero(t, Server{}.server().WriteTimeout)
	// A local server streams table changes, and a read timeout would also cancel the request's context.
	require.Zero(t, Server{Local: true}.server().ReadTimeout)
	require.Zero(t, Server{Local: true}.server().WriteTimeout)
}

func TestConnectionsAreForgotten(t *testing.T) {
	c := newConnections(2)
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	c.changed(a, http.StateNew)
	c.changed(a, http.StateActive)
	c.changed(a, http.StateClosed)
	c.changed(b, http.StateActive) // b was already evicted.
	require.Empty(t, c.known)
	require.Zero(t, c.order.Len())
}
