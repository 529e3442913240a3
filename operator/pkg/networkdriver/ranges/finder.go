// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package ranges finds the cluster's ranges, tells each agent its list of them, and compares networks with them. See
// package clusterranges.
package ranges

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/balancers"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/summaries"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/logging"
)

const (
	// settleDelay merges a burst of changes, such as several new nodes, into one write for each node.
	settleDelay = time.Second
	// A sample of pods is repeated, because an administrator can replace the CNI plugin.
	sampleInterval, inconclusiveInterval = 10 * time.Minute, 30 * time.Second
	// balancerDelay for each node lies between two changes of the LoadBalancer addresses. Tenants can cause those, and
	// each is a write for all nodes of a LAN.
	balancerDelay = 100 * time.Millisecond
)

// Params are the dependencies of a [Finder].
type Params struct {
	Logger *slog.Logger
	// Namespace is the operator's own.
	Namespace string
	Balancers *balancers.Tracker
	// Allocated returns the addresses of all Address objects for which the test is true, once those are known.
	Allocated func(test func(netip.Addr) bool) (_ []netip.Addr, isKnown bool)
	// Allocations returns an event source that enqueues the result of name after an Address has changed, unless that
	// is "".
	Allocations func(name func() string) source.Source
}

// Finder follows the cluster's ranges during one term.
type Finder struct {
	Params
	client client.Client
	api    kubernetes.Interface

	services, apiServers, ciliumNodes, calicoPools *optionalWatch[netip.Prefix]
	calicoBlocks                                   *optionalWatch[clusterranges.CalicoBlock]
	ciliumConfig                                   *optionalWatch[clusterranges.CiliumMode]

	// current is nil until all sources have answered.
	current atomic.Pointer[view]
	// listsChanged and reportsChanged announce a view that may change an agent's list or a network's condition.
	listsChanged, reportsChanged concurrency.Signal
	// hasCandidates is true while a new or deleted Address can change which LoadBalancer addresses are kept.
	hasCandidates atomic.Bool

	// Only Reconcile uses the fields below. Its controller has one worker.
	sample      sample
	podRefusals summaries.Refusals
	failures    logging.Problems[metav1.StatusReason]
	// balancersDue is the earliest time for the next change of the LoadBalancer addresses.
	balancersDue time.Time
}

// sample is the result of the last comparison of pods with the ranges of the candidates.
type sample struct {
	candidates []clusterranges.Assigner
	proof      clusterranges.Proof
	expires    time.Time
}

// Reconcile implements [reconcile.Reconciler]. It computes a new view, whatever the request is.
func (f *Finder) Reconcile(ctx context.Context, _ reconcile.Request) (reconcile.Result, error) {
	sources, isSettled := f.optionalSources()
	if !isSettled {
		return reconcile.Result{RequeueAfter: settleDelay / 10}, nil
	}
	nodes := &corev1.NodeList{}
	configs := &nodeconfigs.List{}
	networks := &v2alpha1.CiliumNetworkDriverNetworkList{}
	for _, list := range []client.ObjectList{nodes, configs, networks} {
		if err := f.client.List(ctx, list, client.UnsafeDisableDeepCopy); err != nil {
			return reconcile.Result{}, err
		}
	}
	for i := range nodes.Items {
		sources.AddNode(&nodes.Items[i])
	}
	if err := f.renewSample(ctx, sources); apierrors.IsForbidden(err) {
		return reconcile.Result{RequeueAfter: summaries.LastingRefusal / 20}, nil
	} else if err != nil {
		return reconcile.Result{}, err
	}
	next := newView(sources.Exact(f.sample.proof), networks.Items, configs.Items)
	hasFinalBalancers := f.addBalancers(next, networks.Items, len(configs.Items))
	f.publish(next)
	if !hasFinalBalancers {
		return reconcile.Result{RequeueAfter: settleDelay}, nil
	}
	return reconcile.Result{RequeueAfter: max(time.Until(f.sample.expires), settleDelay)}, nil
}

// optionalSources returns false while one of them may still answer.
func (f *Finder) optionalSources() (_ *clusterranges.Sources, isSettled bool) {
	sources := &clusterranges.Sources{}
	settled := []bool{
		f.services.feed(func(_ string, ranges []netip.Prefix) { sources.AddServiceCIDR(ranges) }),
		f.apiServers.feed(func(_ string, servers []netip.Prefix) {
			for _, server := range servers {
				sources.AddAPIServer(server.Addr())
			}
		}),
		f.ciliumNodes.feed(sources.AddCiliumNode),
		f.ciliumConfig.feed(func(_ string, modes []clusterranges.CiliumMode) { sources.SetCiliumMode(modes[0]) }),
		f.calicoPools.feed(func(_ string, ranges []netip.Prefix) { sources.AddCalicoPool(ranges) }),
		f.calicoBlocks.feed(func(_ string, blocks []clusterranges.CalicoBlock) { sources.AddCalicoBlocks(blocks) }),
	}
	return sources, !slices.Contains(settled, false)
}

// renewSample fails if the API server may answer later, so that agents keep the list that they have.
func (f *Finder) renewSample(ctx context.Context, sources *clusterranges.Sources) error {
	candidates := sources.Candidates()
	if slices.Equal(candidates, f.sample.candidates) && time.Now().Before(f.sample.expires) {
		return nil
	}
	proof, err := sources.Prove(ctx, f.api.CoreV1())
	f.podRefusals.Note(err)
	switch {
	case err == nil:
		f.failures.Solved()
	case f.podRefusals.HaveLasted():
		f.Logger.Log(ctx, f.failures.Level(metav1.StatusReasonForbidden, slog.LevelWarn),
			"Cannot check the cluster's pod range; set the Helm value services.enabled=true, or clusterCIDRs",
			"error", err)
	default:
		return err
	}
	interval := sampleInterval
	if proof.IsGuess {
		interval = inconclusiveInterval
	}
	f.sample = sample{candidates, proof, time.Now().Add(interval)}
	return nil
}

func (f *Finder) publish(next *view) {
	last := f.current.Swap(next)
	if last == nil || last.list.Format() != next.list.Format() {
		f.Logger.Info("Found the cluster's ranges",
			"pods", next.list.Pods, "services", next.list.Services, "nodes", next.list.Nodes, "gap", next.list.Gap)
	}
	if last == nil || !last.hasListsOf(next) {
		f.listsChanged.Notify()
	}
	if last == nil || !last.hasReportsOf(next) {
		f.reportsChanged.Notify()
	}
}
