// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package networks maintains the status of CiliumNetworkDriverNetworks and releases the addresses of nodes that are
// gone.
//
// The agents allocate and release addresses. While a node exists, only its agent knows whether a pod still uses an
// address. This package therefore releases addresses only after their node has been deleted, or tainted as out of
// service, for a grace period. A reserved address becomes Released, as it would through the agent, and is deleted when
// its reservation expires.
package networks

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/l2segment"
	"github.com/cilium/networkdriver/operator/internal/runner"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/agents"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
)

const (
	leaseName = "cilium-network-driver-networks"
	// maxRestartDelay limits the pause before a new term, after the lease was lost or a resource was not served.
	maxRestartDelay = time.Minute
)

// Cell maintains networks and their addresses.
var Cell = cell.Module(
	"network-driver-networks",
	"Maintains networks and releases the addresses of deleted nodes",

	cell.Invoke(register),
)

// Params are the cell's dependencies.
type Params struct {
	cell.In

	Config     config.Config
	Logger     *slog.Logger
	Jobs       job.Group
	RESTConfig *rest.Config
	Metrics    prometheus.Registerer
}

func register(p Params) error {
	if !p.Config.Enabled() {
		return nil
	}
	m, err := newMetrics(p.Metrics)
	if err != nil {
		return fmt.Errorf("networks: register metrics: %w", err)
	}
	p.Jobs.Add(job.OneShot("networks", newOperator(p, m).run))
	return nil
}

// operator holds the state that outlives a term. A term ends when the lease is lost or the program exits.
type operator struct {
	Params
	metrics *metrics
	runner  runner.Runner
}

func newOperator(p Params, m *metrics) *operator {
	o := &operator{Params: p, metrics: m}
	o.runner = runner.Runner{
		Logger: p.Logger, RESTConfig: p.RESTConfig, MaxRestartDelay: maxRestartDelay,
		Lease: runner.Lease{
			Namespace: p.Config.K8sNamespace, Name: leaseName, Duration: p.Config.LeaderElectionLeaseDuration,
			RenewDeadline: p.Config.LeaderElectionRenewDeadline, RetryPeriod: p.Config.LeaderElectionRetryPeriod,
		},
	}
	return o
}

// run is the Hive job.
func (o *operator) run(ctx context.Context, health cell.Health) error {
	o.runner.Run(ctx, health, o.term)
	return nil
}

// term waits for the lease and runs the reconcilers until the lease is lost.
func (o *operator) term(ctx context.Context, health cell.Health) error {
	health.OK("Running")
	scheme := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{v2alpha1.AddToScheme, corev1.AddToScheme} {
		if err := add(scheme); err != nil {
			return err
		}
	}
	c := o.Config
	agentPods, err := labels.Parse(c.NetworkDriverAgentSelector)
	if err != nil {
		return fmt.Errorf("--network-driver-agent-selector: %w", err)
	}
	mgr, err := o.runner.NewManager(scheme, cache.Options{
		DefaultTransform: cache.TransformStripManagedFields(),
		ByObject: map[client.Object]cache.ByObject{
			&corev1.Node{}: {Transform: stripNode},
			&v2alpha1.CiliumNetworkDriverNodeConfig{}: {Transform: stripNodeConfig},
			&corev1.Pod{}: {
				Namespaces: map[string]cache.Config{c.K8sNamespace: {LabelSelector: agentPods}},
				Transform:  agents.StripPod,
			},
		},
	})
	if err != nil {
		return err
	}
	// Only the leader watches the addresses.
	addresses := newAddressIndex()
	if err := mgr.Add(manager.RunnableFunc(func(ctx context.Context) error { return addresses.run(ctx, mgr.GetLogger(), o.RESTConfig) })); err != nil {
		return err
	}
	network := func(a *address) string { return a.network }
	statuses := &statusReconciler{log: o.Logger, client: mgr.GetClient(), index: addresses,
		segments: l2segment.NewTable(), metrics: o.metrics,
		events: mgr.GetEventRecorder("cilium-operator")}
	err = builder.ControllerManagedBy(mgr).Named("network-status").
		Watches(&v2alpha1.CiliumNetworkDriverNetwork{}, handler.EnqueueRequestsFromMapFunc(statuses.all)).
		Watches(&v2alpha1.CiliumNetworkDriverNodeConfig{}, statuses.nodeConfigs()).
		WatchesRawSource(addresses.source(network)).
		Complete(statuses)
	if err != nil {
		return err
	}
	err = builder.ControllerManagedBy(mgr).Named("kept-addresses").
		For(&v2alpha1.CiliumNetworkDriverNetwork{}, builder.WithPredicates(predicate.GenerationChangedPredicate{})).
		WatchesRawSource(addresses.source(func(a *address) string {
			if a.inUse() {
				return ""
			}
			return a.network
		})).
		Complete(&reservationReconciler{log: o.Logger, client: mgr.GetClient(), index: addresses})
	if err != nil {
		return err
	}
	orphans := &orphanReconciler{log: o.Logger, client: mgr.GetClient(), index: addresses, live: mgr.GetAPIReader(),
		after: c.NetworkDriverAddressGracePeriod, since: map[string]time.Time{}}
	err = builder.ControllerManagedBy(mgr).Named("orphaned-addresses").
		For(&corev1.Node{}).
		WatchesRawSource(addresses.source(func(a *address) string { return a.node })).
		Complete(orphans)
	if err != nil {
		return err
	}
	if !agentPods.Empty() {
		if err := agents.Add(ctx, mgr, o.Logger); err != nil {
			return err
		}
	}
	return mgr.Start(ctx)
}
