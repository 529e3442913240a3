// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"context"
	"errors"
	"time"

	"github.com/cilium/statedb"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/crashpoint"
)

const (
	// writers is the number of node configs that are written concurrently.
	writers = 8
	// A refused write is retried with exponential back-off, from firstRetry up to lastRetry.
	firstRetry = 200 * time.Millisecond
	lastRetry  = 30 * time.Second
)

// addControllers adds a controller for each table. They run only on the leader.
func (t *term) addControllers() error {
	unlimited, err := client.New(t.o.client, client.Options{
		Scheme: t.manager.GetScheme(), Mapper: t.manager.GetRESTMapper(), HTTPClient: t.manager.GetHTTPClient(),
	})
	if err != nil {
		return err
	}
	throttle := newThrottle(t.log, t.o.Config.NetworkDriverWriteQPS, t.o.Config.NetworkDriverWriteBurst)
	recorder := t.manager.GetEventRecorder("cilium-operator")
	tables := t.o.Tables
	nodes := &writer{
		log: t.log, tracker: t.tracker, throttle: throttle, client: unlimited, events: recorder, metrics: t.o.metrics,
	}
	statuses := &statusWriter{
		log: t.log, tracker: t.tracker, throttle: throttle, client: unlimited.Status(),
		events: recorder, metrics: t.o.metrics, waitingSince: map[string]time.Time{},
	}
	return errors.Join(
		t.addController("node-configs", changedRows(tables.db, tables.nodeConfigs, pendingNode), nodes, writers),
		t.addController("cluster-config-status", changedRows(tables.db, tables.clusterConfigs, configName), statuses, 2),
	)
}

func (t *term) addController(name string, from source.TypedSource[string], r reconcile.TypedReconciler[string],
	workers int) error {
	return builder.TypedControllerManagedBy[string](t.manager).Named(name).WatchesRawSource(from).
		WithOptions(controller.TypedOptions[string]{
			MaxConcurrentReconciles: workers,
			RateLimiter:             workqueue.NewTypedItemExponentialFailureRateLimiter[string](firstRetry, lastRetry),
		}).
		Complete(reconcile.TypedFunc[string](func(ctx context.Context, key string) (reconcile.Result, error) {
			if !t.writing.TryRLock() {
				return reconcile.Result{}, nil // The term has ended.
			}
			defer t.writing.RUnlock()
			crashpoint.Here(crashpoint.OperatorWrite)
			return r.Reconcile(ctx, key)
		}))
}

// changedRows reports the rows that a table has, and then each change. It skips a row if key returns "".
func changedRows[Row any](db *statedb.DB, table statedb.Table[Row], key func(Row) string) source.TypedSource[string] {
	return source.TypedFunc[string](panics.Guard(func(ctx context.Context, queue workqueue.TypedRateLimitingInterface[string]) error {
		statedb.Observable(db, table).Observe(ctx, panics.Guard(func(change statedb.Change[Row]) {
			if name := key(change.Object); name != "" {
				queue.Add(name)
			}
		}), func(error) {})
		return nil
	}))
}

// pendingNode leaves out a failed write, which the controller retries with back-off.
func pendingNode(row *NodeConfig) string {
	if row.State != StatePending && !row.WishesPending {
		return ""
	}
	return row.Node
}

func configName(row *ClusterConfig) string { return row.Name }
