// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package runner runs a leader-elected controller-runtime manager and restarts it when it stops.
//
// A manager cannot be started twice, and it stops when it loses its lease, for example during an API server outage.
// Instead of exiting the process, the operator builds a new manager. The lifetime of one manager is called a term.
package runner

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/cilium/networkdriver/internal/util/backoff"
	"github.com/cilium/networkdriver/internal/util/pause"
)

// minRestartDelay is the first pause between two terms.
const minRestartDelay = time.Second

// Lease identifies the Lease object of a leader election and holds its timing.
type Lease struct {
	Namespace, Name                      string
	Duration, RenewDeadline, RetryPeriod time.Duration
}

// Runner runs the managers of one lease, one after the other.
type Runner struct {
	Logger     *slog.Logger
	RESTConfig *rest.Config
	Lease      Lease
	// MaxRestartDelay limits the exponential back-off between terms. A term that lasts longer resets the back-off.
	MaxRestartDelay time.Duration
}

// Run calls term again each time it returns, until ctx is canceled. It reports the error of each term to health.
func (r Runner) Run(ctx context.Context, health cell.Health, term func(context.Context, cell.Health) error) {
	delays := backoff.New(minRestartDelay, r.MaxRestartDelay)
	for {
		start := time.Now()
		err := term(ctx, health)
		if ctx.Err() != nil {
			return
		}
		if time.Since(start) > r.MaxRestartDelay {
			delays.Reset()
		}
		delay := delays.Next()
		r.Logger.Warn("Starting over", "lease", r.Lease.Name, "after", delay, "error", err)
		health.Degraded("Starting over", err)
		if !pause.For(ctx, delay) {
			return
		}
	}
}

// NewManager returns the manager for one term. The manager releases the lease when it shuts down, so that another
// replica takes over at once.
func (r Runner) NewManager(scheme *runtime.Scheme, cacheOptions cache.Options) (manager.Manager, error) {
	mgr, err := manager.New(r.RESTConfig, manager.Options{
		Scheme:                        scheme,
		Logger:                        logr.FromSlogHandler(r.Logger.Handler()),
		Cache:                         cacheOptions,
		Metrics:                       server.Options{BindAddress: "0"},
		LeaderElection:                true,
		LeaderElectionID:              r.Lease.Name,
		LeaderElectionNamespace:       r.Lease.Namespace,
		LeaderElectionReleaseOnCancel: true,
		LeaseDuration:                 &r.Lease.Duration,
		RenewDeadline:                 &r.Lease.RenewDeadline,
		RetryPeriod:                   &r.Lease.RetryPeriod,
		// controller-runtime wants controller names to be unique in a process, for metrics that the operator does not
		// serve. Every term reuses the same names.
		Controller: config.Controller{SkipNameValidation: ptr.To(true)},
	})
	if err != nil {
		return nil, fmt.Errorf("create the manager for lease %s: %w", r.Lease.Name, err)
	}
	return mgr, nil
}
