// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package config

import (
	"github.com/cilium/statedb"
	"github.com/google/btree"
)

// updateNodeRow updates a node's table row and adds any resulting writes to w.
func (l *tracker) updateNodeRow(txn statedb.WriteTxn, node string, drift bool, w *work) {
	c := l.diff(node)
	if c.actual == nil {
		delete(l.nodeDeleted, node)
		delete(l.configDeleted, node)
	}
	old, _, had := l.tables.nodeConfigs.Get(txn, NodeConfigByNode(node))
	if !had {
		old = nil
	}
	if c.frozenBy != "" {
		if row := (NodeConfig{Node: node, ClusterConfig: c.frozenBy, Spec: c.actual.Digest.String(), State: StateFrozen}); !had || *old != row {
			l.put(txn, old, &row, w)
		}
		return
	}
	if c.operation == opNone && c.clusterConfig == "" {
		l.put(txn, old, nil, w)
		return
	}
	row := &NodeConfig{Node: node, ClusterConfig: c.clusterConfig, State: StateInSync}
	if c.clusterConfig != "" {
		row.Spec = c.digest.String()
	}
	if c.operation != opNone || c.actual.DeletionTimestamp != nil {
		row.State = StatePending
		if c.operation != opNone {
			w.nodes[node] = struct{}{}
		}
		if had && old.State == StateFailed && old.ClusterConfig == row.ClusterConfig && old.Spec == row.Spec {
			row.State, row.Error = old.State, old.Error
		}
	}
	if drift && had && old.State == StateInSync && row.State != StateInSync && old.ClusterConfig == row.ClusterConfig {
		l.drifts++
		l.log.Warn("Node config was changed by someone else; restoring it", "nodeConfig", node, "clusterConfig",
			row.ClusterConfig)
	}
	if had && *old == *row {
		return
	}
	l.put(txn, old, row, w)
}

// put replaces old with row and updates the counters. Either may be nil.
func (l *tracker) put(txn statedb.WriteTxn, old, row *NodeConfig, w *work) {
	for _, side := range []struct {
		row *NodeConfig
		by  int
	}{{old, -1}, {row, 1}} {
		if side.row == nil {
			continue
		}
		switch side.row.State {
		case StateFrozen:
			l.frozen += side.by
		case StatePending, StateFailed:
			l.pending += side.by
		}
		g := l.configs[side.row.ClusterConfig]
		if g == nil {
			continue
		}
		w.configs[side.row.ClusterConfig] = struct{}{}
		switch {
		case side.row.State == StateInSync:
			g.inSync += side.by
		case side.row.State == StateFailed:
			mark(g.failed, side.row.Node, side.by)
		case side.row.State == StateFrozen:
			mark(g.frozen, side.row.Node, side.by)
		}
	}
	var err error
	switch {
	case row != nil:
		_, _, err = l.tables.nodeConfigs.Insert(txn, row)
	case old != nil:
		_, _, err = l.tables.nodeConfigs.Delete(txn, old)
	}
	if err != nil {
		l.log.Error("Cannot write to the StateDB table", "table", NodeConfigTableName, "error", err)
	}
}

// mark adds a node to the set if the parameter by is positive, and removes it otherwise.
func mark(set *btree.BTreeG[string], node string, by int) {
	if by > 0 {
		set.ReplaceOrInsert(node)
	} else {
		set.Delete(node)
	}
}

// updateConfigRows updates the table rows of the cluster configs in w.
func (l *tracker) updateConfigRows(txn statedb.WriteTxn, w work) {
	for name := range w.configs {
		old, _, had := l.tables.clusterConfigs.Get(txn, ClusterConfigByName(name))
		g := l.configs[name]
		var err error
		if g == nil {
			if had {
				_, _, err = l.tables.clusterConfigs.Delete(txn, old)
			}
		} else if row := l.row(name, g); !had || *old != *row {
			_, _, err = l.tables.clusterConfigs.Insert(txn, row)
		}
		if err != nil {
			l.log.Error("Cannot write to the StateDB table", "table", ClusterConfigTableName, "error", err)
		}
	}
}

func (l *tracker) row(name string, g *trackedConfig) *ClusterConfig {
	verdict := l.assignment.Verdict(name)
	row := &ClusterConfig{
		Name: name, Created: g.object.CreationTimestamp.Time, Generation: g.object.Generation, Spec: g.digest.String(),
		Matched: verdict.Matched, InSync: g.inSync, Failed: g.failed.Len(), Frozen: g.frozen.Len(), Winner: verdict.Winner,
	}
	if g.invalid != nil {
		row.Invalid = g.invalid.Error()
		return row
	}
	if selector, err := g.object.selector(); err == nil {
		row.Selector = selector.String()
	}
	if verdict.Winner == "" {
		row.Governed = verdict.Matched
	}
	return row
}

// pendingWork returns all outstanding work, for a replica that has just become the leader.
func (l *tracker) pendingWork() work {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := newWork()
	for row := range l.tables.nodeConfigs.All(l.tables.db.ReadTxn()) {
		if row.State == StatePending || row.State == StateFailed {
			w.nodes[row.Node] = struct{}{}
		}
	}
	for name := range l.configs {
		w.configs[name] = struct{}{}
	}
	return w
}
