// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package runner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/go-logr/logr"
	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	ctrllog "sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/claimcache"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/crdschema"
	"github.com/cilium/networkdriver/pkg/logging"
)

// Lease is held by the one replica that runs the components.
const Lease = "cilium-network-driver-operator"

// Component is a set of controllers. Only Name and Setup are required.
type Component struct {
	Name string
	// Needs returns an error while the component cannot run. The other components run without it in the meantime.
	Needs func(context.Context) error
	// IsOptional is true if a cluster that lacks what the component needs is healthy.
	IsOptional bool
	// AddToScheme registers the component's own Go types. They take precedence over those of package v2alpha1.
	AddToScheme func(*runtime.Scheme) error
	// Cache configures kinds in the shared cache. At most one component may configure a kind.
	Cache map[client.Object]cache.ByObject
	// Claims is what the component reads of the ResourceClaims in the shared cache.
	Claims claimcache.Parts
	// Setup adds the controllers at the start of each term, which is one run of the controller manager.
	Setup func(context.Context, manager.Manager) error
	// Stopped is called after each term, with the reason for its end.
	Stopped func(error)
}

func (c Component) toleratesMissing(err error) bool {
	return c.IsOptional && errors.Is(err, ErrNotServed)
}

// Settings are the operator's flags that apply to the manager.
type Settings struct {
	Namespace                                 string
	LeaseDuration, RenewDeadline, RetryPeriod time.Duration
	QPS                                       float64
	Burst                                     int
}

// Manager runs components while the driver's CRDs are usable.
type Manager struct {
	// CRDs is for work that depends on the CRDs but runs outside the manager.
	CRDs crdschema.Watcher

	log        *slog.Logger
	jobs       job.Group
	restConfig *rest.Config
	settings   Settings
	components []Component
}

// NewManager returns a manager that does nothing until it has a component.
func NewManager(s Settings, log *slog.Logger, jobs job.Group, restConfig *rest.Config) *Manager {
	return &Manager{log: log, jobs: jobs, restConfig: restConfig, settings: s}
}

// Add adds a component. Call it before the Hive starts.
func (m *Manager) Add(c Component) {
	m.components = append(m.components, c)
	if len(m.components) > 1 {
		return // The first component has added the jobs.
	}
	m.jobs.Add(
		job.OneShot("crd-schemas", panics.Guard(func(ctx context.Context, health cell.Health) error {
			return m.CRDs.Run(ctx, health, m.log, m.restConfig)
		})),
		job.OneShot("controllers", panics.Guard(m.run)),
	)
}

func (m *Manager) run(ctx context.Context, health cell.Health) error {
	// controller-runtime uses its global logger for work outside a manager.
	ctrllog.SetLogger(logr.FromSlogHandler(m.log.Handler()))
	return m.CRDs.WhileUsable(ctx, func(ctx context.Context) error {
		Restart(ctx, m.log, health, m.term)
		return nil
	})
}

// term runs the components until the lease or the connection is lost, one of them fails, or a waiting one can join.
func (m *Manager) term(ctx context.Context, health cell.Health) error {
	health.OK("Running")
	group, ctx := errgroup.WithContext(ctx)
	var running []Component
	for _, c := range m.components {
		if c.Needs != nil {
			if err := c.Needs(ctx); err != nil {
				if !c.toleratesMissing(err) {
					health.Degraded("Waiting for the Kubernetes API", err)
				}
				group.Go(panics.Guard(func() error { return m.await(ctx, c, err) }))
				continue
			}
		}
		running = append(running, c)
	}
	if len(running) > 0 {
		group.Go(panics.Guard(func() error { return failOnReconnect(ctx, m.restConfig) }))
		group.Go(panics.Guard(func() error { return m.start(ctx, running) }))
	}
	err := group.Wait()
	for _, c := range running {
		if c.Stopped != nil {
			c.Stopped(context.Cause(ctx))
		}
	}
	return err
}

// errNowServed ends a term without a fault.
var errNowServed = errors.New("the Kubernetes API now serves the resources")

// await polls until the component can run, and then returns an error to end the term.
func (m *Manager) await(ctx context.Context, c Component, missing error) error {
	var logged logging.Problems[string]
	for delays := concurrency.NewBackoff(minRestartDelay, maxRestartDelay); missing != nil; missing = c.Needs(ctx) {
		level := logged.Level(missing.Error(), slog.LevelWarn)
		if c.toleratesMissing(missing) {
			level = slog.LevelDebug
		}
		m.log.Log(ctx, level, "Waiting for the Kubernetes API", "component", c.Name, "error", missing)
		if err := delays.Wait(ctx); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w of component %s", errNowServed, c.Name)
}

func (m *Manager) start(ctx context.Context, components []Component) error {
	mgr, err := m.newManager(components)
	if err != nil {
		return fmt.Errorf("create the controller manager: %w", err)
	}
	mgr, stop, err := withClusterEvents(ctx, mgr)
	if err != nil {
		return fmt.Errorf("create the event recorder: %w", err)
	}
	defer stop()
	for _, c := range components {
		if err := c.Setup(ctx, mgr); err != nil {
			return fmt.Errorf("set up component %s: %w", c.Name, err)
		}
	}
	return mgr.Start(ctx)
}

// newManager returns the manager for one term. It releases the lease when it shuts down, so that another replica takes
// over at once.
func (m *Manager) newManager(components []Component) (manager.Manager, error) {
	scheme, err := newScheme(components)
	if err != nil {
		return nil, err
	}
	objects, err := cacheOptions(scheme, components)
	if err != nil {
		return nil, err
	}
	restConfig := rest.CopyConfig(m.restConfig)
	restConfig.QPS = float32(m.settings.QPS)
	restConfig.Burst = m.settings.Burst
	restConfig.RateLimiter = nil
	// Neither the components' requests nor the state of the CRDs may keep the leader from renewing its lease.
	leaseConfig := rest.CopyConfig(m.restConfig)
	leaseConfig.QPS = -1
	leaseConfig.RateLimiter = nil
	return manager.New(restConfig, manager.Options{
		Scheme:                        scheme,
		Logger:                        logr.FromSlogHandler(m.log.Handler()),
		Cache:                         objects,
		Metrics:                       server.Options{BindAddress: "0"},
		LeaderElection:                true,
		LeaderElectionID:              Lease,
		LeaderElectionNamespace:       m.settings.Namespace,
		LeaderElectionConfig:          leaseConfig,
		LeaderElectionReleaseOnCancel: true,
		LeaseDuration:                 &m.settings.LeaseDuration,
		RenewDeadline:                 &m.settings.RenewDeadline,
		RetryPeriod:                   &m.settings.RetryPeriod,
		// controller-runtime wants controller names to be unique in a process, for metrics that the operator does not
		// serve. Every term reuses the same names.
		Controller: config.Controller{SkipNameValidation: new(true)},
	})
}
