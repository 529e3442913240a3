// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodeconfig

import (
	"context"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/problem"
)

// failureInterval is how often a [FailureReporter] compares the status. It makes a request only if that differs.
const failureInterval = 2 * time.Second

// FailureReporter keeps the Ready condition false for an agent that has failed, in a process that keeps running.
type FailureReporter struct {
	Logger *slog.Logger
	Client *Client
	Node   string
	// HasSuccessor reports whether another agent serves the node, and thus owns the status.
	HasSuccessor func() bool
}

// Run reports the cause until the context ends.
func (r FailureReporter) Run(ctx context.Context, cause error) {
	var seen concurrency.Watchable[*v2alpha1.CiliumNetworkDriverNodeConfig]
	health, _ := cell.NewSimpleHealth()
	go panics.Guard(func() { _ = NewWatcher(r.Logger, r.Client, r.Node, seen.Set).Run(ctx, health) })()
	failed := Condition(v2alpha1.ConditionReady, false, problem.ReasonAgentFailed,
		problem.Truncate(cause.Error(), maxMessageLength))
	var failing logging.Problems[string]
	retries := writeBackoff
	for delay := failureInterval; concurrency.Sleep(ctx, delay); {
		delay = failureInterval
		config, _ := seen.Get()
		if config == nil || r.HasSuccessor() {
			continue
		}
		status := config.Status.DeepCopy()
		status.ObservedGeneration, failed.ObservedGeneration = config.Generation, config.Generation
		if !meta.SetStatusCondition(&status.Conditions, failed) {
			continue
		}
		if err := r.Client.writeStatus(ctx, r.Node, config.UID, status); err != nil {
			r.Logger.Log(ctx, failing.Level(err.Error(), slog.LevelWarn), "Cannot write the NodeConfig status, retrying",
				"error", err)
			delay += retries.Step()
		}
	}
}
