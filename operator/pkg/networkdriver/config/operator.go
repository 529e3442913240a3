// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
)

// operator holds the state that outlives a term. A term ends when the lease is lost or the program exits.
type operator struct {
	Params
	metrics *metrics
	// client is the API client's configuration. Its rate limit is disabled, because the throttle limits the writes.
	client *rest.Config
	// notReady is the reason that the readiness check reports, or nil when the operator is ready.
	notReady atomic.Pointer[string]
	// definitions is what needs found, and term is the current term. The manager does not use them concurrently.
	definitions definitions
	term        *term
}

func newOperator(p Params) (*operator, error) {
	m, err := newMetrics(p.Metrics)
	if err != nil {
		return nil, fmt.Errorf("register metrics: %w", err)
	}
	o := &operator{Params: p, metrics: m, client: rest.CopyConfig(p.RESTConfig)}
	o.client.QPS = -1
	o.setNotReady("waiting for the Kubernetes API")
	p.Health.AddReadiness("network-driver-config", func() error {
		if state, _ := p.Controllers.CRDs.State(); state.Problem != "" {
			return errors.New(state.Problem)
		}
		if reason := o.notReady.Load(); reason != nil {
			return errors.New(*reason)
		}
		return nil
	})
	return o, nil
}

func (o *operator) setNotReady(reason string) { o.notReady.Store(&reason) }

func (o *operator) component() runner.Component {
	return runner.Component{
		Name: "node-configs", Needs: o.needs, AddToScheme: addToScheme, Setup: o.setup, Stopped: o.stopped,
		Cache: map[client.Object]cache.ByObject{
			&clusterConfig{}:     {Transform: transformClusterConfig},
			ciliumNodeMetadata(): {Transform: transformCiliumNode},
		},
	}
}

func (o *operator) setup(ctx context.Context, mgr manager.Manager) (err error) {
	o.term, err = newTerm(o, mgr, o.definitions)
	if err != nil {
		return err
	}
	return o.term.setup(ctx, func() { o.notReady.Store(nil) })
}

func (o *operator) stopped(reason error) {
	if o.term != nil {
		o.term.end()
		o.term = nil
	}
	o.metrics.leader.Set(0)
	o.setNotReady(fmt.Sprintf("starting over: %v", reason))
}
