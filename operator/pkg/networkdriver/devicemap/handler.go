// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicemap

import (
	"bytes"
	"compress/gzip"
	"context"
	"embed"
	"encoding/json"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

//go:embed page
var files embed.FS

const (
	// batchDelay is how long changes are collected before they are sent, because devices change in bursts.
	batchDelay = 250 * time.Millisecond
	// heartbeat is the interval of keepalive messages, which let both ends detect a broken connection.
	heartbeat = 20 * time.Second
	// writeTimeout limits the time to send one update.
	writeTimeout = 30 * time.Second
	// diagnosisTimeout limits a pod's diagnosis. Diagnosing an unallocated claim counts all devices in the cluster.
	diagnosisTimeout = time.Minute
)

// policy is the Content Security Policy. It lets the page load only its own files, and prevents scripts from turning
// strings into HTML.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Diagnoser diagnoses a pod's devices.
type Diagnoser interface {
	Diagnose(ctx context.Context, namespace, pod, driver string) (*diagnosis.Diagnosis, error)
}

// Map serves the page and its data.
type Map struct {
	mux        *http.ServeMux
	watches    *watches
	diagnoser  Diagnoser
	groupLabel string
	// diagnosing is a semaphore that limits concurrent diagnoses.
	diagnosing chan struct{}
}

// NewMap returns a map of the objects in sources, with nodes grouped by groupLabel. The caller must close it.
func NewMap(log *slog.Logger, sources Sources, diagnoser Diagnoser, groupLabel string) *Map {
	m := &Map{
		mux: http.NewServeMux(), diagnoser: diagnoser, groupLabel: groupLabel, diagnosing: make(chan struct{}, 2),
		watches: &watches{log: log, start: sources.start(groupLabel), linger: linger},
	}
	page, err := fs.Sub(files, "page")
	if err != nil {
		panic(err) // The directory is embedded, so it always exists.
	}
	m.mux.Handle("GET /", http.FileServerFS(page))
	m.mux.HandleFunc("GET /events", m.events)
	m.mux.HandleFunc("GET /pods/{namespace}/{name}", m.pod)
	return m
}

// Close stops the watches.
func (m *Map) Close() { m.watches.close() }

// ServeHTTP implements [http.Handler].
func (m *Map) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Security-Policy", policy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("Cross-Origin-Resource-Policy", "same-origin")
	header.Set("Cross-Origin-Opener-Policy", "same-origin")
	header.Set("Cache-Control", "no-store")
	if !isLocal(r.Host) {
		// This prevents DNS rebinding: another site whose name resolves to the user's machine could read the map.
		http.Error(w, "the map is served only to localhost: open the address that kubectl port-forward prints",
			http.StatusForbidden)
		return
	}
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" && site != "same-origin" && site != "none" && r.URL.Path != "/" {
		http.Error(w, "the map refuses cross-site requests", http.StatusForbidden)
		return
	}
	m.mux.ServeHTTP(w, r)
}

// isLocal reports whether a request's Host header names the loopback interface.
func isLocal(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	switch strings.ToLower(strings.Trim(host, "[]")) {
	case "localhost", "127.0.0.1", "::1":
		return true
	}
	return false
}

// events streams the current state and then every change, as server-sent events with one [Update] each.
func (m *Map) events(w http.ResponseWriter, r *http.Request) {
	model := m.watches.enter()
	defer m.watches.leave()
	w.Header().Set("Content-Type", "text/event-stream")
	out := &stream{response: http.NewResponseController(w), plain: w}
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		w.Header().Set("Content-Encoding", "gzip")
		out.packed, _ = gzip.NewWriterLevel(w, gzip.BestSpeed) // The compression level is valid.
	}
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	var sent cursor
	for {
		update, changed := model.since(&sent)
		if update.General != nil {
			update.General.GroupLabel = m.groupLabel
		}
		if update.General != nil || len(update.Nodes) > 0 {
			data, err := json.Marshal(update)
			if err != nil || out.send(append(append([]byte("data: "), data...), "\n\n"...)) != nil {
				return // The viewer has disconnected.
			}
		}
		if update.More {
			continue
		}
		select {
		case <-changed:
			if !concurrency.Sleep(r.Context(), batchDelay) {
				return
			}
		case <-beat.C:
			if out.send([]byte(":\n\n")) != nil {
				return
			}
		case <-r.Context().Done():
			return
		}
	}
}

// stream writes to a viewer and flushes after each write.
type stream struct {
	response *http.ResponseController
	plain    io.Writer
	packed   *gzip.Writer
}

func (s *stream) send(data []byte) error {
	if err := s.response.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	if s.packed == nil {
		if _, err := s.plain.Write(data); err != nil {
			return err
		}
		return s.response.Flush()
	}
	if _, err := s.packed.Write(data); err != nil {
		return err
	}
	if err := s.packed.Flush(); err != nil {
		return err
	}
	return s.response.Flush()
}

// Pod is the diagnosis of a pod: the findings, and the full output of kubectl ndev pod.
type Pod struct {
	Missing []diagnosis.Finding `json:"missing"`
	Unread  []diagnosis.Gap     `json:"unread"`
	Text    string              `json:"text"`
}

func (m *Map) pod(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), diagnosisTimeout)
	defer cancel()
	select {
	case m.diagnosing <- struct{}{}:
		defer func() { <-m.diagnosing }()
	case <-ctx.Done():
		http.Error(w, "too many pods are being diagnosed; try again", http.StatusServiceUnavailable)
		return
	}
	diagnosis, err := m.diagnoser.Diagnose(ctx, r.PathValue("namespace"), r.PathValue("name"), "")
	if err != nil {
		http.Error(w, advice.Safe(err.Error()), http.StatusBadGateway)
		return
	}
	var text bytes.Buffer
	if err := diagnosis.Print(&text, true, time.Now()); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	// This fails only if the viewer has left.
	_ = json.NewEncoder(w).Encode(Pod{Missing: diagnosis.Missing, Unread: diagnosis.Unread, Text: text.String()})
}
