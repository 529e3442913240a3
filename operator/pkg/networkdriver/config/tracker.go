// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"fmt"
	"log/slog"
	"sync"

	"github.com/cilium/statedb"
	"github.com/google/btree"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config/assignment"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/k8s/configs/nodegroup"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
)

// This file keeps track of which node configs need a write. For example, the cluster config fabric selects the new
// node node-1. The node's event arrives in a batch, and apply makes the node's row pending. Once the node config is
// created, wrote stores the API server's answer, say with the resource version 10, so the row is in sync before the
// watch reports the object. If the watch still delivers version 9, observe ignores it.
//
// Someone then edits the node config's spec. The row becomes pending again, and that counts as "drift", because the
// desired state has not changed. If fabric becomes invalid instead, the node config is "frozen": it stays, but is no
// longer updated.

// tracker holds the desired and the actual node configs, and derives from them what must be written. It consumes watch
// events and the outcome of each write, and maintains the StateDB tables.
type tracker struct {
	log    *slog.Logger
	tables *tables

	// mu guards the fields below and serializes the table transactions.
	mu         sync.Mutex
	assignment *assignment.Assignment
	configs    map[string]*trackedConfig
	wishes     wishList
	// actual holds the existing node configs, trimmed.
	actual map[string]*nodeConfig
	// deleted holds the node configs that the operator deleted, until the watch reports the deletion.
	deleted map[string]types.UID
	// definitions holds the creation times of the CRDs. A node config that is older than a CRD may have lost its
	// CiliumNode or cluster config only because that CRD was recreated.
	definitions definitions
	// nodeDeleted and configDeleted distinguish a real deletion from a loss through a recreated CRD. nodeDeleted is the
	// set of nodes whose CiliumNode was deleted during this term. configDeleted maps a node to the deleted cluster
	// config from which its node config was created. An entry is dropped as soon as the node has no node config.
	nodeDeleted   map[string]struct{}
	configDeleted map[string]string
	// verdicts holds, by cluster config and node, the verdict of each node config that is in sync.
	verdicts map[string]map[string]serving.Verdict
	// touched holds the cluster configs whose rows the current transaction must write.
	touched map[string]struct{}
	// pending counts the node configs that must be written, and frozen counts those that are no longer reconciled.
	pending, frozen int
	// drifts counts the node configs that were in sync until someone else changed them.
	drifts uint64
}

// trackedConfig is the tracker's state for one cluster config.
type trackedConfig struct {
	object *clusterConfig
	// invalid is the validation error, or nil.
	invalid error
	// selector is the last valid node selector, or nil if it is unknown.
	selector labels.Selector
	digest   digest
	// groups are the node groups. specs caches the result for each combination of them that a node has had.
	groups []nodegroup.Group
	specs  map[string]nodeSpec
	inSync int
	// failed holds the nodes whose write was refused, and frozen those whose node config is no longer reconciled.
	failed, frozen *btree.BTreeG[string]
}

// newTracker returns an empty tracker and clears the tables.
func newTracker(log *slog.Logger, tables *tables, definitions definitions) (*tracker, error) {
	if err := tables.clear(); err != nil {
		return nil, fmt.Errorf("clear the tables: %w", err)
	}
	return &tracker{
		log: log, tables: tables, assignment: assignment.New(), definitions: definitions,
		nodeDeleted: map[string]struct{}{}, configDeleted: map[string]string{}, touched: map[string]struct{}{},
		configs: map[string]*trackedConfig{}, actual: map[string]*nodeConfig{}, deleted: map[string]types.UID{},
		verdicts: map[string]map[string]serving.Verdict{},
	}, nil
}

// apply applies a batch of events to the tables.
func (l *tracker) apply(b *batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// recheck holds the nodes to reevaluate. If the value is true, a new difference counts as drift.
	recheck := map[string]bool{}
	for name, event := range b.nodeConfigs {
		if l.observe(name, event.object, event.gone) {
			recheck[name] = true
		}
	}
	if b.listing != nil {
		for _, name := range l.observeListing(b.listing) {
			recheck[name] = true
		}
	}
	changed := map[string]struct{}{}
	for name, event := range b.clusterConfigs {
		l.touched[name] = struct{}{}
		if l.observeConfig(name, event.object, event.gone) {
			changed[name] = struct{}{}
			l.assignment.Nodes(name, func(node string) { recheck[node] = false })
		}
	}
	if len(changed) > 0 {
		// The node configs created from these cluster configs may start or stop being frozen.
		for node, actual := range l.actual {
			origin := actual.ClusterConfig()
			if _, ok := changed[origin]; ok {
				recheck[node] = false
				if l.configs[origin] == nil {
					l.configDeleted[node] = origin
				}
			}
		}
	}
	for name, event := range b.nodes {
		if event.gone {
			if _, ok := l.assignment.Labels(name); ok {
				l.nodeDeleted[name] = struct{}{}
			}
			l.assignment.DeleteNode(name)
		} else {
			delete(l.nodeDeleted, name)
			l.assignment.SetNode(name, event.object.Labels)
		}
		recheck[name] = false
	}
	if l.wishes.apply(b.networks) {
		for node := range l.assignment.All() {
			recheck[node] = false
		}
	}
	changes := l.assignment.Resolve()
	for _, name := range changes.Nodes {
		recheck[name] = false
	}
	for _, name := range changes.Configs {
		l.touched[name] = struct{}{}
	}
	l.update(func(txn statedb.WriteTxn) {
		for node, drift := range recheck {
			l.updateNodeRow(txn, node, drift)
		}
	})
}

// older reports whether resource version a is older than b. It returns false if they cannot be compared.
func older(a, b string) bool {
	order, err := resourceversion.CompareResourceVersion(a, b)
	return err == nil && order < 0
}

// observe records the state of a node config and reports whether that state is new. The watch also reports the
// operator's own writes, possibly late.
func (l *tracker) observe(name string, object *nodeConfig, gone bool) bool {
	known := l.actual[name]
	if object != nil && known != nil && older(object.ResourceVersion, known.ResourceVersion) {
		return false
	}
	if object != nil && object.UID == l.deleted[name] {
		// A finalizer may delay the deletion. The object then exists until the watch reports that it is gone.
		held := !gone && object.DeletionTimestamp != nil
		if gone || held {
			delete(l.deleted, name)
		}
		if !held {
			return false
		}
	}
	if gone {
		delete(l.actual, name)
		return true
	}
	if known != nil && known.UID == object.UID && known.Generation == object.Generation {
		object.WrittenDigest = known.WrittenDigest
	}
	l.actual[name] = object
	return true
}

// observeListing records a snapshot of all node configs, and returns the names of those that may have been added,
// changed or deleted.
func (l *tracker) observeListing(list *listing) []string {
	var changed []string
	// Resource versions go backwards when etcd is restored from a backup.
	rewound := older(list.resourceVersion, list.newestKnown)
	seen := make(map[string]struct{}, len(list.items))
	for _, object := range list.items {
		seen[object.Name] = struct{}{}
		if rewound {
			delete(l.actual, object.Name)
			delete(l.deleted, object.Name)
		}
		known := l.actual[object.Name]
		if (known == nil || known.ResourceVersion != object.ResourceVersion) && l.observe(object.Name, object, false) {
			changed = append(changed, object.Name)
		}
	}
	for name, known := range l.actual {
		if _, ok := seen[name]; ok || (!rewound && older(list.resourceVersion, known.ResourceVersion)) {
			continue
		}
		delete(l.actual, name)
		changed = append(changed, name)
	}
	for name := range l.deleted {
		if _, ok := seen[name]; !ok {
			delete(l.deleted, name)
		}
	}
	return changed
}

// newest returns the highest resource version of any known node config.
func (l *tracker) newest() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	newest := ""
	for _, known := range l.actual {
		if newest == "" || older(newest, known.ResourceVersion) {
			newest = known.ResourceVersion
		}
	}
	return newest
}

// observeConfig records the state of a cluster config, and reports whether the nodes that it manages or has configured
// must be reevaluated. A terminating config counts as deleted.
func (l *tracker) observeConfig(name string, object *clusterConfig, gone bool) bool {
	known := l.configs[name]
	if gone || object.DeletionTimestamp != nil {
		delete(l.configs, name)
		l.assignment.DeleteConfig(name)
		return known != nil
	}
	if known != nil && known.object.UID == object.UID && known.object.Generation == object.Generation {
		if !older(object.ResourceVersion, known.object.ResourceVersion) {
			known.object = object // Only the status or the metadata changed.
		}
		return false
	}
	g := &trackedConfig{object: object, failed: btree.NewOrderedG[string](8), frozen: btree.NewOrderedG[string](8)}
	if known != nil {
		g.inSync = known.inSync
		g.failed = known.failed
		g.frozen = known.frozen
	}
	l.configs[name] = g
	selector, err := object.selector()
	switch {
	case err == nil:
		g.selector = selector
	case known != nil && known.object.UID == object.UID:
		g.selector = known.selector
	default:
		g.selector = object.lastValidSelector()
	}
	if invalid := object.validate(); invalid != nil {
		err = invalid
	}
	if err == nil {
		g.digest, err = nodeconfigs.DigestOf(object.Spec.Spec)
	}
	if err == nil {
		g.specs = map[string]nodeSpec{}
		g.groups, err = nodegroup.Parse(object.Spec.Spec, object.Spec.NodeGroups)
	}
	if err != nil {
		l.log.Error("Cluster config is invalid; its existing node configs are no longer updated", "clusterConfig", name,
			"error", err)
		g.invalid = err
		l.assignment.DeleteConfig(name)
		return true
	}
	l.assignment.SetConfig(assignment.Config{Name: name, Created: object.CreationTimestamp.Time, Selector: selector})
	return true
}

// wrote records a successful write. answer is the object that the API server returned, or nil after a deletion.
func (l *tracker) wrote(c change, answer *nodeConfig) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.operation == opDelete {
		// If the watch has already reported that a finalizer delays the deletion, the object still exists.
		if known := l.actual[c.node]; known != nil && known.UID == c.actual.UID && known.DeletionTimestamp == nil {
			delete(l.actual, c.node)
			l.deleted[c.node] = c.actual.UID
		}
	} else {
		answer.WrittenDigest = c.digest
		if !c.writesSpec {
			answer.WrittenDigest = c.actual.WrittenDigest
		}
		// The node or the cluster config may have been deleted while the request was in flight.
		if _, exists := l.assignment.Labels(c.node); !exists {
			l.nodeDeleted[c.node] = struct{}{}
		}
		if c.clusterConfig != "" && l.configs[c.clusterConfig] == nil {
			l.configDeleted[c.node] = c.clusterConfig
		}
		// The watch may already have reported this state or a later one.
		known := l.actual[c.node]
		if known == nil || older(known.ResourceVersion, answer.ResourceVersion) {
			l.actual[c.node] = answer
		} else if known.UID == answer.UID && known.Generation == answer.Generation {
			known.WrittenDigest = answer.WrittenDigest
		}
	}
	l.recheck(c.node)
}

// reread records the result of a direct read. object is nil if the node config does not exist.
func (l *tracker) reread(node string, object *nodeConfig) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if object == nil {
		delete(l.actual, node)
	} else {
		l.observe(node, object, false)
	}
	l.recheck(node)
}

func (l *tracker) recheck(node string) {
	l.update(func(txn statedb.WriteTxn) { l.updateNodeRow(txn, node, false) })
}

// failed records that the API server refused a write.
func (l *tracker) failed(c change, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.update(func(txn statedb.WriteTxn) {
		row, _, ok := l.tables.nodeConfigs.Get(txn, NodeConfigByNode(c.node))
		if ok && row.ClusterConfig == c.clusterConfig && (row.State == StatePending || row.State == StateFailed) {
			failed := *row
			failed.State = StateFailed
			failed.Error = err.Error()
			l.put(txn, row, &failed)
		}
	})
}
