// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package embeddedtest is a host for tests of package embedded.
package embeddedtest

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/pkg/k8s/client/hostapi"
)

// Host is a running Hive.
type Host struct {
	// Socket is the path of the driver's local API.
	Socket string
	// Metrics is pedantic, like Cilium's registry.
	Metrics *prometheus.Registry
	Stop    func()

	t       *testing.T
	mu      sync.Mutex // guards reports
	reports string
}

type hostFlags struct{ Namespace, Secret string }

func (hostFlags) Flags(flags *pflag.FlagSet) {
	flags.String("namespace", "", "")
	flags.String("secret", "", "")
}

// Start starts a host that has the cell and the flags --namespace and --secret.
func Start(t *testing.T, api *rest.Config, c cell.Cell, args ...string) *Host {
	host := &Host{t: t, Socket: filepath.Join(t.TempDir(), "s"), Metrics: prometheus.NewPedanticRegistry()}
	h := hive.New(job.Cell, statedb.Cell, cell.Config(hostFlags{}), c, cell.Provide(
		func() (cell.Health, prometheus.Registerer) { return health{host}, host.Metrics },
		func(jobs job.Registry, health cell.Health) job.Group { return jobs.NewGroup(health) },
		func() hostapi.Connect { return func() (*rest.Config, error) { return rest.CopyConfig(api), nil } },
	))
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	h.RegisterFlags(flags)
	require.NoError(t, flags.Parse(append([]string{"--network-driver-socket-path=" + host.Socket}, args...)))
	log := slog.New(slog.DiscardHandler) // The driver's jobs may outlast the test.
	require.NoError(t, h.Start(log, t.Context()))
	host.Stop = sync.OnceFunc(func() { require.NoError(t, h.Stop(log, context.Background())) })
	t.Cleanup(host.Stop)
	return host
}

// AwaitHealth waits until module health has had the text, in the form "message: error".
func (h *Host) AwaitHealth(want string) {
	h.t.Helper()
	require.EventuallyWithT(h.t, func(c *assert.CollectT) {
		h.mu.Lock()
		defer h.mu.Unlock()
		require.Contains(c, h.reports, want)
	}, time.Minute, 10*time.Millisecond)
}

// health records the reports of all scopes.
type health struct{ host *Host }

func (h health) OK(message string) {
	h.host.mu.Lock()
	defer h.host.mu.Unlock()
	h.host.reports += message + "\n"
}

func (h health) Degraded(message string, err error) { h.OK(fmt.Sprintf("%s: %v", message, err)) }
func (h health) NewScope(string) cell.Health        { return h }
func (health) Stopped(string)                       {}
func (health) Close()                               {}
