// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package debugapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"slices"
	"syscall"
	"time"

	"github.com/cilium/networkdriver/pkg/health"
)

// clientTimeout limits each request, so that cilium-dbg does not hang when the program does.
const clientTimeout = 30 * time.Second

// Client queries a running agent or operator. It cannot tell which one it talks to, so its errors name the socket.
type Client struct {
	socketPath string
	http       http.Client
}

// NewClient returns a client of the program that listens on the socket.
func NewClient(socketPath string) *Client {
	return &Client{socketPath: socketPath, http: http.Client{
		Timeout: clientTimeout,
		Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "unix", socketPath)
		}, DisableKeepAlives: true},
	}}
}

// Dump returns all StateDB tables, {"table": [rows]}.
func (c *Client) Dump(ctx context.Context) (json.RawMessage, error) {
	return c.get(ctx, "/dump", http.StatusOK)
}

// DumpTable returns the rows of one table.
func (c *Client) DumpTable(ctx context.Context, table string) (json.RawMessage, error) {
	all, err := Get[map[string]json.RawMessage](ctx, c, "/dump/"+url.PathEscape(table))
	return all[table], err
}

// Status returns the program's health.
func (c *Client) Status(ctx context.Context) (health.Status, error) {
	return decode[health.Status](c.get(ctx, "/readyz", http.StatusOK, http.StatusServiceUnavailable))
}

// Config returns the program's flags with their values.
func (c *Client) Config(ctx context.Context) (map[string]string, error) {
	return Get[map[string]string](ctx, c, "/config")
}

// Version returns the program's version.
func (c *Client) Version(ctx context.Context) (string, error) {
	body, err := c.get(ctx, "/version", http.StatusOK)
	return string(body), err
}

// Log returns the last lines of the program's log.
func (c *Client) Log(ctx context.Context) ([]byte, error) { return c.get(ctx, "/log", http.StatusOK) }

// Get returns a route's JSON response.
func Get[T any](ctx context.Context, c *Client, path string) (T, error) {
	return decode[T](c.get(ctx, path, http.StatusOK))
}

// Post sends a request as JSON, and returns the response. It has no timeout, because the program limits the work.
func Post[T any](ctx context.Context, c *Client, path string, request any) (T, error) {
	var body bytes.Buffer
	err := c.Stream(ctx, path, request, &body)
	return decode[T](body.Bytes(), err)
}

// Stream is [Post] for a response that the program writes for as long as the caller reads it.
func (c *Client) Stream(ctx context.Context, path string, request any, to io.Writer) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	patient := *c
	patient.http.Timeout = 0
	return patient.copy(ctx, to, http.MethodPost, path, bytes.NewReader(body), http.StatusOK)
}

func decode[T any](body []byte, err error) (response T, _ error) {
	if err != nil {
		return response, err
	}
	if err := json.Unmarshal(body, &response); err != nil {
		return response, fmt.Errorf("decode the response: %w", err)
	}
	return response, nil
}

func (c *Client) get(ctx context.Context, path string, want ...int) ([]byte, error) {
	var body bytes.Buffer
	err := c.copy(ctx, &body, http.MethodGet, path, nil, want...)
	return body.Bytes(), err
}

// copy writes the body of a response that has one of the wanted status codes.
func (c *Client) copy(ctx context.Context, to io.Writer, method, path string, content io.Reader, want ...int) error {
	request, err := http.NewRequestWithContext(ctx, method, "http://local"+path, content)
	if err != nil {
		return err
	}
	response, err := c.http.Do(request)
	if err != nil {
		return c.explain(err)
	}
	defer response.Body.Close()
	if slices.Contains(want, response.StatusCode) {
		if _, err := io.Copy(to, response.Body); err != nil {
			return fmt.Errorf("read the response from %s: %w", c.socketPath, err)
		}
		return nil
	}
	var answer Error
	if json.NewDecoder(response.Body).Decode(&answer) == nil && answer.Message != "" {
		return errors.New(answer.Message)
	}
	return fmt.Errorf("%s returned %s for %s", c.socketPath, response.Status, path)
}

func (c *Client) explain(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("neither agent nor operator is running here: the socket %s does not exist (set another "+
			"path with --socket-path)", c.socketPath)
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("neither agent nor operator is running: nothing listens on the socket %s", c.socketPath)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("permission denied on the socket %s: run as root", c.socketPath)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("no response on %s within %s", c.socketPath, clientTimeout)
	}
	return fmt.Errorf("request on %s: %w", c.socketPath, err)
}
