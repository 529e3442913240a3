// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package allocation

import (
	"context"

	"k8s.io/client-go/util/workqueue"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// PolicyChanged reports that the network policy of interfaces in a namespace may be outdated. "" stands for all.
func (m *Manager) PolicyChanged(namespace string) {
	rows, _ := m.Executor.Rows()
	for _, row := range rows {
		if namespace == "" || row.ClaimNamespace == namespace {
			for _, key := range keysOf(row, rows) {
				m.enqueue(key, nil)
			}
		}
	}
}

// Changes queues the namespaces in which network policies or pods have changed, for [Manager.Follow]. The components
// that watch them are dependencies of the manager, so they cannot call it.
type Changes struct{ queue *workqueue.Typed[change] }

type change struct {
	namespace string
	ofPods    bool
}

// NewChanges returns an empty queue.
func NewChanges() Changes { return Changes{workqueue.NewTyped[change]()} }

// OfPolicies adds a change of the policies in a namespace. "" stands for all namespaces.
func (c Changes) OfPolicies(namespace string) { c.queue.Add(change{namespace, false}) }

// OfPods adds a change of a pod with claims.
func (c Changes) OfPods(namespace string) { c.queue.Add(change{namespace, true}) }

// Follow updates the rules of running pods after each change, until the context ends.
func (m *Manager) Follow(ctx context.Context, changes Changes) error {
	context.AfterFunc(ctx, panics.Guard(changes.queue.ShutDown))
	for {
		next, isShutDown := changes.queue.Get()
		if isShutDown {
			return nil
		}
		m.PolicyChanged(next.namespace)
		if next.ofPods {
			m.PodsChanged(next.namespace)
		}
		changes.queue.Done(next)
	}
}
