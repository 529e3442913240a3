// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package config

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/go-logr/logr"
	"k8s.io/client-go/rest"
	ctrllog "sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/cilium/networkdriver/operator/internal/runner"
)

const (
	// servedInterval is the polling interval while a required resource is not served.
	servedInterval = time.Second
	// restartDelay limits the pause before a new term.
	restartDelay = time.Second
)

// operator holds the state that outlives a term. A term ends when the lease is lost or the program exits.
type operator struct {
	Params
	metrics *metrics
	runner  runner.Runner
	// client is the API client's configuration. Its rate limit is disabled, because the throttle limits the writes.
	client *rest.Config
	// notReady is the reason that the readiness check reports, or nil when the operator is ready.
	notReady atomic.Pointer[string]
}

func newOperator(p Params) (*operator, error) {
	m, err := newMetrics(p.Metrics)
	if err != nil {
		return nil, fmt.Errorf("register metrics: %w", err)
	}
	o := &operator{Params: p, metrics: m, client: rest.CopyConfig(p.RESTConfig)}
	o.client.QPS = -1
	o.runner = runner.Runner{
		Logger: p.Logger, RESTConfig: o.client, MaxRestartDelay: restartDelay,
		Lease: runner.Lease{
			Namespace: p.Config.K8sNamespace, Name: leaseName, Duration: p.Config.LeaderElectionLeaseDuration,
			RenewDeadline: p.Config.LeaderElectionRenewDeadline, RetryPeriod: p.Config.LeaderElectionRetryPeriod,
		},
	}
	o.setNotReady("waiting for the Kubernetes API")
	p.Health.AddReadiness("network-driver-config", func() error {
		if reason := o.notReady.Load(); reason != nil {
			return errors.New(*reason)
		}
		return nil
	})
	return o, nil
}

func (o *operator) setNotReady(reason string) { o.notReady.Store(&reason) }

// run is the operator's Hive job.
func (o *operator) run(ctx context.Context, health cell.Health) error {
	// controller-runtime uses its global logger for work outside a manager.
	ctrllog.SetLogger(logr.FromSlogHandler(o.Logger.Handler()))
	o.runner.Run(ctx, health, o.term)
	return nil
}

// term waits for the required resources, and then reconciles node configs until the lease is lost.
func (o *operator) term(ctx context.Context, health cell.Health) (err error) {
	defer func() {
		o.metrics.leader.Set(0)
		if ctx.Err() == nil {
			o.setNotReady(fmt.Sprintf("starting over: %v", err))
		}
	}()
	definitions, err := o.waitServed(ctx, health)
	if err != nil {
		return err
	}
	t, err := newTerm(o, definitions)
	if err != nil {
		return err
	}
	defer t.end()
	return t.run(ctx, func() {
		o.notReady.Store(nil)
		health.OK("Synchronized")
	})
}
