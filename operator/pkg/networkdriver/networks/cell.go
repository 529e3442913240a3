// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package networks maintains the status, classes and claim templates of CiliumNetworkDriverNetworks, and releases the
// addresses of nodes that are gone.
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
	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/agentgone"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/balancers"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/classes"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/poolindex"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/prefixes"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/ranges"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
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
	RESTConfig *rest.Config
	Metrics    prometheus.Registerer
	// Controllers comes from [config.Cell].
	Controllers *runner.Manager
}

func register(p Params) error {
	if !p.Config.Enabled() {
		return nil
	}
	m, err := newMetrics(p.Metrics)
	if err != nil {
		return fmt.Errorf("networks: register metrics: %w", err)
	}
	m.showsNames = p.Config.NetworkDriverNamesInMetrics
	addComponent(p, m)
	return nil
}

// operator holds the state that outlives a term. A term ends when the lease is lost or the program exits.
type operator struct {
	Params
	metrics *metrics
}

func addComponent(p Params, m *metrics) {
	o := &operator{Params: p, metrics: m}
	o.Controllers.Add(runner.Component{
		Name: "networks", Setup: o.setup,
		Cache: map[client.Object]cache.ByObject{&corev1.Node{}: {Transform: stripNode}},
	})
}

// setup adds the reconcilers of one term.
func (o *operator) setup(ctx context.Context, mgr manager.Manager) error {
	c := o.Config
	agentPods, err := labels.Parse(c.NetworkDriverAgentSelector)
	if err != nil {
		return fmt.Errorf("--network-driver-agent-selector: %w", err)
	}
	if err := mgr.Add(manager.RunnableFunc(panics.Guard(o.metrics.resetAfterTerm))); err != nil {
		return err
	}
	// Only the leader watches the addresses.
	addresses := newAddressIndex()
	if err := mgr.Add(manager.RunnableFunc(panics.Guard(func(ctx context.Context) error { return addresses.run(ctx, mgr.GetLogger(), o.RESTConfig) }))); err != nil {
		return err
	}
	nodePrefixes, err := prefixes.Add(mgr,
		prefixes.Params{Logger: o.Logger, Used: addresses.usedByNode, GracePeriod: c.NetworkDriverAddressGracePeriod})
	if err != nil {
		return err
	}
	ownClasses, err := classes.Add(mgr)
	if err != nil {
		return err
	}
	loadBalancers, err := balancers.Add(mgr, o.Logger)
	if err != nil {
		return err
	}
	clusterRanges, err := ranges.Add(mgr, ranges.Params{
		Logger: o.Logger, Namespace: c.K8sNamespace, Balancers: loadBalancers, Allocated: addresses.matching,
		Allocations: func(name func() string) source.Source {
			return addresses.source(func(*address) string { return name() })
		},
	})
	if err != nil {
		return err
	}
	network := func(a *address) string { return a.network }
	statuses := &statusReconciler{log: o.Logger, client: mgr.GetClient(), index: addresses,
		segments: l2segment.NewTable(), metrics: o.metrics, prefixes: nodePrefixes,
		classes: ownClasses, balancers: loadBalancers, ranges: clusterRanges,
		events: mgr.GetEventRecorder("cilium-operator")}
	status := builder.ControllerManagedBy(mgr).Named("network-status").
		Watches(&v2alpha1.CiliumNetworkDriverNetwork{}, handler.EnqueueRequestsFromMapFunc(statuses.affected)).
		Watches(&v2alpha1.CiliumNetworkDriverNetwork{}, handler.EnqueueRequestsFromMapFunc(statuses.inSameVLAN),
			builder.WithPredicates(predicate.GenerationChangedPredicate{})).
		Watches(&nodeconfigs.NodeConfig{}, statuses.nodeConfigs()).
		Watches(&corev1.Node{}, handler.EnqueueRequestsFromMapFunc(statuses.relabeled),
			builder.WithPredicates(predicate.LabelChangedPredicate{})).
		WatchesRawSource(addresses.source(network)).
		WatchesRawSource(nodePrefixes.Reported()).
		WatchesRawSource(loadBalancers.Changes()).
		WatchesRawSource(clusterRanges.Changes()).
		WatchesRawSource(ownClasses.Reported())
	statuses.pools, err = poolindex.Watch(mgr, status)
	if err != nil {
		return err
	}
	if err := status.Complete(statuses); err != nil {
		return err
	}
	err = builder.ControllerManagedBy(mgr).Named("kept-addresses").
		For(&v2alpha1.CiliumNetworkDriverNetwork{}, builder.WithPredicates(predicate.GenerationChangedPredicate{})).
		WatchesRawSource(addresses.source(func(a *address) string {
			if a.inUse() && a.owner == "" { // An owner's new address ends the reservation of its former one.
				return ""
			}
			return a.network
		})).
		Complete(&reservationReconciler{log: o.Logger, client: mgr.GetClient(), index: addresses,
			missingSince: map[string]time.Time{}})
	if err != nil {
		return err
	}
	orphans := &orphanReconciler{log: o.Logger, client: mgr.GetClient(), index: addresses, live: mgr.GetAPIReader(),
		after: c.NetworkDriverAddressGracePeriod, since: map[string]time.Time{}}
	err = builder.ControllerManagedBy(mgr).Named("orphaned-addresses").
		For(&corev1.Node{}).
		WatchesRawSource(addresses.source(func(a *address) string { return a.node })).
		WatchesRawSource(addresses.source((*address).secondNode)).
		Complete(orphans)
	if err != nil {
		return err
	}
	if err := addGuestAddresses(mgr, o.Logger, addresses); err != nil {
		return err
	}
	if err := addAddressCheck(ctx, mgr, o.Logger, addresses); err != nil {
		return err
	}
	if err := addAnnouncer(ctx, mgr, addresses); err != nil {
		return err
	}
	if agentPods.Empty() {
		return addAgentGone(mgr, nil, o.metrics)
	}
	pods, err := runner.Selecting(mgr, cache.Options{
		DefaultNamespaces: map[string]cache.Config{c.K8sNamespace: {}}, DefaultLabelSelector: agentPods,
		DefaultTransform: agentgone.StripPod,
	})
	if err != nil {
		return err
	}
	if err := agentgone.Add(ctx, mgr, pods.GetCache(), o.Logger); err != nil {
		return err
	}
	return addAgentGone(mgr, pods.GetCache(), o.metrics)
}
