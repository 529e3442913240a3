// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package addresses

import (
	"context"
	"sync"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/gonenode"
)

// nodeTracker finds the nodes that have been gone for the grace period.
type nodeTracker struct {
	cached, live client.Reader
	gracePeriod  time.Duration

	mu sync.Mutex // guards absences
	// absences is keyed by node.
	absences map[string]absence
}

// absence is a time in which each look has found a node gone.
type absence struct{ first, last time.Time }

// gone returns those of the nodes whose pods can no longer run.
func (t *nodeTracker) gone(ctx context.Context, nodes []string) (gone []string, _ error) {
	for _, node := range nodes {
		why, err := gonenode.Why(ctx, t.cached, node)
		if err != nil {
			return nil, err
		}
		if why == "" || t.noteAbsent(node) < t.gracePeriod {
			continue
		}
		why, err = gonenode.Why(ctx, t.live, node) // The cache may be stale, and the result cannot be undone.
		if err != nil {
			return nil, err
		}
		if why != "" {
			gone = append(gone, node)
		}
	}
	return gone, nil
}

// noteAbsent returns for how long the node has been gone. A node that no Service has waited for starts over.
func (t *nodeTracker) noteAbsent(node string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	current := map[string]absence{node: {first: now}}
	for name, a := range t.absences {
		if now.Sub(a.last) < 3*recheckInterval {
			current[name] = a
		}
	}
	current[node] = absence{first: current[node].first, last: now}
	t.absences = current
	return now.Sub(current[node].first)
}
