// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"

	"k8s.io/client-go/util/workqueue"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
)

// ruleKeys returns a key for each rule of the interfaces that are in a pod. Each has a schedule of its own, so that a
// rule which waits for the API server delays no other.
func (m *Manager) ruleKeys(rows []*tables.DRAAllocation) (keys []Key) {
	names := m.Executor.RuleNames()
	for _, i := range podinterface.Of(rows) {
		if !i.IsInPod() {
			continue
		}
		for _, name := range names {
			keys = append(keys, Key{Claim: i.Stored().ClaimUID, Interface: i.ID(), Rule: name})
		}
	}
	return keys
}

// enqueueRules queues the rules of a claim whose rows have changed, and those of its pod's other claims, whose
// interfaces may send from the rows' addresses. former are the rows before the change.
func (m *Manager) enqueueRules(former, rows []*tables.DRAAllocation) {
	keys := m.ruleKeys(former)
	if len(rows) > 0 {
		keys = append(keys, m.ruleKeys(m.Executor.RowsOfPod(rows[0].PodUID))...)
	}
	for _, key := range keys {
		m.enqueue(key, nil)
	}
}

// RulesChanged reports that the rules of interfaces in a namespace may be outdated. "" stands for all namespaces. No
// tenant can cause such a change, so it also ends the pause of each rule that waits for a retry.
func (m *Manager) RulesChanged(namespace string) {
	all, _ := m.Executor.Rows()
	var rows []*tables.DRAAllocation
	for _, row := range all {
		if namespace == "" || row.ClaimNamespace == namespace {
			rows = append(rows, row)
		}
	}
	for _, key := range m.ruleKeys(rows) {
		m.enqueue(key, func(t *tracked) {
			if namespace == "" {
				t.schedule[StepRules] = timer{}
			}
		})
	}
}

// Changes queues the namespaces whose rules may be outdated, for [Manager.Follow]. The rules are dependencies of the
// manager, so they cannot call it.
type Changes struct{ queue *workqueue.Typed[string] }

// NewChanges returns an empty queue.
func NewChanges() Changes { return Changes{workqueue.NewTyped[string]()} }

// Add adds a change in a namespace. "" stands for all namespaces.
func (c Changes) Add(namespace string) { c.queue.Add(namespace) }

// Follow updates the rules of running pods after each change, until the context ends.
func (m *Manager) Follow(ctx context.Context, changes Changes) error {
	context.AfterFunc(ctx, panics.Guard(changes.queue.ShutDown))
	for {
		namespace, isShutDown := changes.queue.Get()
		if isShutDown {
			return nil
		}
		m.RulesChanged(namespace)
		changes.queue.Done(namespace)
	}
}
