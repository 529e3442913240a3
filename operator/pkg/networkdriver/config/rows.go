// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"github.com/cilium/statedb"
	"github.com/google/btree"

	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
)

// updateNodeRow updates a node's table row. It writes a pending row even if it is equal, so that the controller plans
// again.
func (l *tracker) updateNodeRow(txn statedb.WriteTxn, node string, drift bool) {
	c := l.diff(node)
	if c.actual == nil {
		delete(l.nodeDeleted, node)
		delete(l.configDeleted, node)
	}
	old, _, had := l.tables.nodeConfigs.Get(txn, NodeConfigByNode(node))
	if !had {
		old = nil
	}
	row := &NodeConfig{Node: node, ClusterConfig: c.clusterConfig, State: StateInSync}
	switch {
	case c.frozenBy != "":
		row.ClusterConfig = c.frozenBy
		row.Spec = c.actual.Digest.String()
		row.State = StateFrozen
	case c.clusterConfig != "":
		row.Spec = c.digest.String()
		if c.writesSpec || c.actual.DeletionTimestamp != nil {
			row.State = StatePending
		}
	case c.operation == opNone:
		l.put(txn, old, nil)
		return
	default:
		row.State = StatePending
	}
	// A cluster config's status does not depend on the wishes.
	row.WishesPending = c.operation != opNone && row.State != StatePending
	wasInSync := had && old.State == StateInSync && old.ClusterConfig == row.ClusterConfig
	if drift && wasInSync && row.State != StateInSync && row.State != StateFrozen {
		l.drifts++
		l.log.Warn("Node config was changed by someone else; restoring it", "nodeConfig", node, "clusterConfig",
			row.ClusterConfig)
	}
	verdict, wasJudged := l.verdicts[row.ClusterConfig][node]
	if !had || *old != *row || c.operation != opNone {
		l.put(txn, old, row)
	}
	if row.State != StateInSync {
		return
	}
	// New wishes make the agent's status stale for a moment, which says nothing about a spec that it has applied.
	if now := c.actual.Verdicts.Config; !wasInSync || !wasJudged || now.Cause != serving.Unreported {
		verdict = now
	}
	l.setVerdict(row, verdict)
}

// setVerdict records the verdict of a node that is in sync. [tracker.put] drops it with the node's row.
func (l *tracker) setVerdict(row *NodeConfig, verdict serving.Verdict) {
	if known, found := l.verdicts[row.ClusterConfig][row.Node]; found && known == verdict {
		return
	}
	if l.verdicts[row.ClusterConfig] == nil {
		l.verdicts[row.ClusterConfig] = map[string]serving.Verdict{}
	}
	l.verdicts[row.ClusterConfig][row.Node] = verdict
	l.touched[row.ClusterConfig] = struct{}{}
}

// put replaces old with row and updates the counters. Either may be nil.
func (l *tracker) put(txn statedb.WriteTxn, old, row *NodeConfig) {
	if old != nil {
		delete(l.verdicts[old.ClusterConfig], old.Node)
		if len(l.verdicts[old.ClusterConfig]) == 0 {
			delete(l.verdicts, old.ClusterConfig)
		}
	}
	for _, side := range []struct {
		row   *NodeConfig
		delta int
	}{{old, -1}, {row, 1}} {
		if side.row == nil {
			continue
		}
		switch side.row.State {
		case StateFrozen:
			l.frozen += side.delta
		case StatePending, StateFailed:
			l.pending += side.delta
		}
		if side.row.WishesPending {
			l.pending += side.delta
		}
		g := l.configs[side.row.ClusterConfig]
		if g == nil {
			continue
		}
		l.touched[side.row.ClusterConfig] = struct{}{}
		switch {
		case side.row.State == StateInSync:
			g.inSync += side.delta
		case side.row.State == StateFailed:
			mark(g.failed, side.row.Node, side.delta)
		case side.row.State == StateFrozen:
			mark(g.frozen, side.row.Node, side.delta)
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

// update changes the rows of nodes, and then writes the rows of the cluster configs that are affected. It writes such a
// row even if it is equal, so that the controller checks the config's status.
func (l *tracker) update(changeNodes func(statedb.WriteTxn)) {
	txn := l.tables.db.WriteTxn(l.tables.nodeConfigs, l.tables.clusterConfigs)
	changeNodes(txn)
	for name := range l.touched {
		var err error
		if g := l.configs[name]; g != nil {
			_, _, err = l.tables.clusterConfigs.Insert(txn, l.row(name, g))
		} else {
			_, _, err = l.tables.clusterConfigs.Delete(txn, &ClusterConfig{Name: name})
		}
		if err != nil {
			l.log.Error("Cannot write to the StateDB table", "table", ClusterConfigTableName, "error", err)
		}
	}
	clear(l.touched)
	txn.Commit()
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
