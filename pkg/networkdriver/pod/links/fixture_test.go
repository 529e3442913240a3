// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// requests collects the requests that a Mover sends to the kernel, from its debug log.
type requests struct {
	slog.Handler
	mu   *sync.Mutex // guards sent
	sent *[]string
}

func (r requests) Enabled(context.Context, slog.Level) bool { return true }

func (r requests) Handle(_ context.Context, rec slog.Record) error {
	if rec.Message == "rtnetlink request" {
		r.mu.Lock()
		defer r.mu.Unlock()
		rec.Attrs(func(a slog.Attr) bool {
			if a.Key == "request" {
				*r.sent = append(*r.sent, a.Value.String())
			}
			return true
		})
	}
	return nil
}

func (r requests) WithAttrs([]slog.Attr) slog.Handler { return r }

// changes returns the modifying requests since the previous call.
func (r requests) changes() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	changes := []string{}
	for _, name := range *r.sent {
		if !strings.HasPrefix(name, "RTM_GET") {
			changes = append(changes, name)
		}
	}
	*r.sent = nil
	return changes
}

type fixture struct {
	*Mover
	ctx       context.Context
	host, pod *podtest.NS
	requests  requests
}

func setup(tb testing.TB) *fixture {
	tb.Helper()
	f := &fixture{ctx: context.Background(), host: podtest.NewNS(tb), pod: podtest.NewNS(tb)}
	f.requests = requests{mu: &sync.Mutex{}, sent: &[]string{}}
	f.Mover = New(slog.New(f.requests), Config{HostNetNS: f.host.Path, Sysfs: tb.TempDir()})
	return f
}

// Attach moves the device's current link, whatever its index.
func (f *fixture) Attach(ctx context.Context, netns string, dev types.Device, config types.DeviceConfig) (*types.Attachment, error) {
	index, err := f.HostIndex(ctx, dev)
	if err != nil {
		return nil, err
	}
	return f.Mover.Attach(ctx, netns, dev, index, config, nil)
}

func mac(tb testing.TB, s string) net.HardwareAddr {
	tb.Helper()
	m, err := net.ParseMAC(s)
	require.NoError(tb, err)
	return m
}

func openFDs(tb testing.TB) int {
	tb.Helper()
	entries, err := os.ReadDir("/proc/self/fd")
	require.NoError(tb, err)
	return len(entries)
}

func numbered(prefix string, n int) string { return fmt.Sprint(prefix, n) }
