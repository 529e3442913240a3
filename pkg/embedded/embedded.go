// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package embedded runs the driver inside another Hive program, the host, which no failure of the driver may stop.
//
// The driver's cells run in a Hive of their own. Of the host they get only StateDB, the connections to the API server,
// the log, a scope of module health and their [Imports]. An error or a panic therefore cannot fail the host's start,
// and no hook can hold up its stop.
//
// A driver that cannot be built, or that panics, stops until the host restarts. For pods, that equals an agent that is
// down. The driver does not start again by itself, because its old goroutines may still hold locks and change devices.
package embedded

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"
	"go.uber.org/dig"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/client/hostapi"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Driver describes the agent or the operator.
type Driver struct {
	// Cells are the driver's cells, with their flags.
	Cells []cell.Cell
	// Import is a constructor of [Imports] in the host's Hive. It may be nil.
	Import any
	// HostFlags names the flags that the host declares. They take the host's values, unless those are empty.
	HostFlags []string
	// Overrides returns values that replace those of the host. It may be nil.
	Overrides func() map[string]string
	// ReportFailure runs after the driver has failed, until the context ends. It may be nil.
	ReportFailure func(context.Context, Failure) error
}

// Imports are cells for the driver's Hive that provide objects of the host.
type Imports struct{ Cells []cell.Cell }

// Failure is why the driver has stopped, with the means to report that.
type Failure struct {
	Cause   error
	Logger  *slog.Logger
	Connect hostapi.Connect
	// Settings has the values of the driver's flags.
	Settings map[string]string
}

// Host is what the driver takes from the host.
type Host struct {
	cell.In

	Logger   cell.RootLogger
	Settings cell.AllSettings
	Health   cell.Health
	Jobs     job.Group
	DB       *statedb.DB
	Metrics  prometheus.Registerer
	Connect  hostapi.Connect
}

// Cell adds the driver's flags to a module of the host, and runs the driver if they enable it. [Host] lists what it
// needs.
func Cell(d Driver) cell.Cell {
	d.HostFlags = slices.Concat(d.HostFlags, []string{"k8s-kubeconfig-path", "k8s-client-qps", "k8s-client-burst"})
	_, flags := d.newHive()
	if d.Import == nil {
		d.Import = func() Imports { return Imports{} }
	}
	return cell.Group(
		cell.Config(newHostFlags(flags, d.HostFlags)),
		cell.ProvidePrivate(d.Import),
		cell.Invoke(func(host Host, imports Imports) {
			if isEnabled(host.Settings) {
				d.start(host, imports)
			}
		}),
	)
}

// newHive returns the driver's Hive and its flags. The driver's cells get the dependencies in place of Hive's own.
func (d Driver) newHive(dependencies ...any) (*hive.Hive, *pflag.FlagSet) {
	options := hive.DefaultOptions()
	options.EnvPrefix = "CILIUM_"
	options.LogThreshold = time.Second
	options.ModulePrivateProviders = cell.ModulePrivateProviders{
		func(jobs job.Registry, health cell.Health, log *slog.Logger, id cell.ModuleID) job.Group {
			return jobs.NewGroup(health.NewScope(string(id)), job.WithLogger(log))
		},
	}
	cells := cell.Group(job.Cell, client.Cell, cell.Group(d.Cells...))
	for _, replace := range dependencies {
		cells = cell.Decorate(replace, cells)
	}
	h := hive.NewWithOptions(options, cells)
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	h.RegisterFlags(flags)
	return h, flags
}

func (d Driver) start(host Host, imports Imports) {
	lines := logging.NewRing()
	log := slog.New(slog.NewMultiHandler((*slog.Logger)(host.Logger).Handler(), slog.NewTextHandler(lines, nil)))
	s := newSupervisor(log.With("module", "network-driver"))
	panics.Intercept(s.panicked)
	api := localAPI{db: host.DB, checks: s.checks, lines: lines, agent: &debugapi.AgentRoutes{}}
	registry := prometheus.NewRegistry()
	d.Cells = slices.Concat(d.Cells, imports.Cells, []cell.Cell{cell.Provide(
		func() (*statedb.DB, hostapi.Connect, cell.Health) { return host.DB, host.Connect, host.Health },
		func() (prometheus.Registerer, *health.Checks, *debugapi.AgentRoutes) {
			return registry, s.checks, api.agent
		},
		func() health.StopLimit { return health.StopLimit(hookTimeout) },
	)})
	h, flags := d.newHive(func() (cell.Lifecycle, hive.Shutdowner) { return &s.hooks, s })
	api.settings = d.settings(flags, host.Settings)

	// StateDB appends new tables. They are made now, because the host has not started to write to its own.
	tables := func() []statedb.TableMeta { return host.DB.GetTables(host.DB.ReadTxn()) }
	before := len(tables())
	if err := build(h, flags, api.settings, log); err != nil {
		s.fail(problem.Errorf("the network driver cannot start: %w", err).
			Fix("correct the Helm values below networkDriver"))
	}
	for _, table := range tables()[before:] {
		api.tables = append(api.tables, table.Name())
	}
	if err := host.Metrics.Register(&bridge{from: registry, failed: s.note}); err != nil {
		s.note(fmt.Errorf("register the metrics: %w", err))
	}
	if d.ReportFailure != nil {
		s.report = func(ctx context.Context, cause error) error {
			return d.ReportFailure(ctx, Failure{Cause: cause, Logger: s.log, Connect: host.Connect, Settings: api.settings})
		}
	}
	// These jobs are not guarded, because the host waits for them. They run the driver's code on other goroutines.
	host.Jobs.Add(job.OneShot("local-api", api.serve), job.OneShot("checks", s.run))
}

// build constructs the driver's cells, and starts nothing.
func build(h *hive.Hive, flags *pflag.FlagSet, settings map[string]string, log *slog.Logger) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = panics.Panic{Value: value}
		}
	}()
	if err := apply(flags, settings); err != nil {
		return err
	}
	return dig.RootCause(h.Populate(log))
}
