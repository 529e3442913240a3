// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	toolscache "k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/crashpoint"
)

const (
	// burstTime is how long events are collected after the first one.
	burstTime = 20 * time.Millisecond
	// Metrics are updated every reportInterval. While at least manyPending writes are pending, progress is logged every
	// progressLogInterval.
	reportInterval      = time.Second
	progressLogInterval = 10 * time.Second
	manyPending         = 100
	// pageSize is how many node configs a refresh reads in one request.
	pageSize = 500
)

// term holds the state that lasts from a synchronization with the API server until the lease is lost.
type term struct {
	o       *operator
	log     *slog.Logger
	manager manager.Manager
	tracker *tracker
	inbox   *inbox
	// definitions identifies the CRDs at the start of the term.
	definitions definitions
	// synced reports whether each informer has delivered its initial list.
	synced []toolscache.InformerSynced
	// Each reconciler holds a read lock of writing. The end of the term takes the write lock and never releases it.
	writing sync.RWMutex
}

func newTerm(o *operator, mgr manager.Manager, definitions definitions) (*term, error) {
	log := o.Logger
	tracker, err := newTracker(log, o.Tables, definitions)
	if err != nil {
		return nil, err
	}
	return &term{o: o, log: log, manager: mgr, tracker: tracker, inbox: newInbox(), definitions: definitions}, nil
}

func ciliumNodeMetadata() *metav1.PartialObjectMetadata {
	object := &metav1.PartialObjectMetadata{}
	object.SetGroupVersionKind(v2alpha1.CiliumNodeGroupVersion.WithKind(v2alpha1.CiliumNodeKind))
	return object
}

// setup adds the term's work to the manager. The term calls ready once the initial lists have been applied.
func (t *term) setup(ctx context.Context, ready func()) error {
	if err := t.watch(ctx); err != nil {
		return err
	}
	if err := t.addControllers(); err != nil {
		return err
	}
	for _, add := range []manager.Runnable{
		onEveryReplica(func(ctx context.Context) error { return t.plan(ctx, ready) }),
		onEveryReplica(t.report),
		manager.RunnableFunc(panics.Guard(t.lead)),
	} {
		if err := t.manager.Add(add); err != nil {
			return err
		}
	}
	return nil
}

// onEveryReplica is a runnable that also runs on replicas that are not the leader.
type onEveryReplica func(context.Context) error

func (f onEveryReplica) Start(ctx context.Context) error { return panics.Guard(f)(ctx) }

// NeedLeaderElection implements [manager.LeaderElectionRunnable].
func (onEveryReplica) NeedLeaderElection() bool { return false }

// watch connects the informers to the inbox.
func (t *term) watch(ctx context.Context) error {
	for _, kind := range []struct {
		object  client.Object
		handler toolscache.ResourceEventHandler
	}{
		{&clusterConfig{}, handler(t.inbox, func(b *batch) map[string]event[*clusterConfig] { return b.clusterConfigs }, always)},
		{&nodeConfig{}, handler(t.inbox, func(b *batch) map[string]event[*nodeConfig] { return b.nodeConfigs }, always)},
		{&network{}, handler(t.inbox, func(b *batch) map[string]event[*network] { return b.networks }, wishMayDiffer)},
		{ciliumNodeMetadata(), handler(t.inbox,
			func(b *batch) map[string]event[*metav1.PartialObjectMetadata] { return b.nodes }, labelsChanged)},
	} {
		informer, err := t.manager.GetCache().GetInformer(ctx, kind.object, cache.BlockUntilSynced(false))
		if err != nil {
			return fmt.Errorf("informer: %w", err)
		}
		registration, err := informer.AddEventHandler(kind.handler)
		if err != nil {
			return fmt.Errorf("informer: %w", err)
		}
		t.synced = append(t.synced, registration.HasSynced)
	}
	return nil
}

// end waits for the writes in flight, and prevents new ones. The manager does not wait when the lease is lost.
func (t *term) end() { t.writing.Lock() }

// plan applies batches of events, one at a time.
func (t *term) plan(ctx context.Context, ready func()) error {
	if !toolscache.WaitForCacheSync(ctx.Done(), t.synced...) {
		return nil
	}
	for first := true; ; first = false {
		start := time.Now()
		crashpoint.Here(crashpoint.OperatorPlan)
		b := t.inbox.take()
		if first || b.hasDeletions() {
			if err := t.checkCRDsUnchanged(ctx); err != nil {
				return err
			}
		}
		t.tracker.apply(b)
		if first {
			totals := t.tracker.totals()
			t.log.Info("Synchronized", "duration", time.Since(start), "nodeConfigsToWrite", totals.pending, "frozen",
				totals.frozen)
			ready()
		}
		select {
		case <-t.inbox.wake:
		case <-ctx.Done():
			return nil
		}
		if !concurrency.Sleep(ctx, burstTime) {
			return nil
		}
	}
}

// checkCRDsUnchanged returns an error if a CRD was deleted or recreated since the term began. It runs after the events
// were received, so it cannot miss a CRD deletion that caused them.
func (t *term) checkCRDsUnchanged(ctx context.Context) error {
	now, err := readDefinitions(ctx, t.o.client)
	switch {
	case ctx.Err() != nil:
		return nil
	case err != nil:
		return err
	case now.nodes.uid != t.definitions.nodes.uid:
		return errors.New("the CustomResourceDefinition of CiliumNodes was recreated")
	case now.clusterConfigs.uid != t.definitions.clusterConfigs.uid:
		return errors.New("the CustomResourceDefinition of cluster configs was recreated")
	}
	return nil
}

// report updates the metrics and logs the progress of a large number of writes.
func (t *term) report(ctx context.Context) error {
	var logged time.Time
	many := false
	for concurrency.Sleep(ctx, reportInterval) {
		totals := t.tracker.totals()
		t.o.metrics.set(totals)
		switch {
		case totals.pending >= manyPending && time.Since(logged) >= progressLogInterval:
			t.log.Info("Node configs are being written", "pending", totals.pending, "nodes", totals.nodes)
			logged = time.Now()
			many = true
		case totals.pending == 0 && many:
			t.log.Info("All node configs are written", "nodes", totals.nodes)
			many = false
		}
	}
	return nil
}

// lead runs on the leader. It periodically lists all node configs, because a watch may miss events.
func (t *term) lead(ctx context.Context) error {
	t.o.metrics.leader.Set(1)
	t.log.Info("This replica leads and writes")
	interval := t.o.Config.NetworkDriverRefreshInterval
	for concurrency.Sleep(ctx, interval-rand.N(interval/10)) {
		list, err := t.list(ctx)
		if err != nil {
			t.log.Warn("Cannot list node configs; will retry", "error", err, "retryAfter", interval)
			continue
		}
		t.inbox.add(func(b *batch) { b.listing = list })
	}
	return nil
}

// list reads a consistent snapshot of all node configs from the API server, page by page.
func (t *term) list(ctx context.Context) (*listing, error) {
	list := &listing{newestKnown: t.tracker.newest()}
	next := ""
	for {
		page := &nodeconfigs.List{}
		if err := t.manager.GetAPIReader().List(ctx, page, client.Limit(pageSize), client.Continue(next)); err != nil {
			return nil, fmt.Errorf("list %s: %w", v2alpha1.NodeConfigResource, err)
		}
		for i := range page.Items {
			if err := page.Items[i].Trim(); err != nil {
				return nil, err
			}
			list.items = append(list.items, &page.Items[i])
		}
		list.resourceVersion = page.ResourceVersion
		next = page.Continue
		if next == "" {
			return list, nil
		}
	}
}
