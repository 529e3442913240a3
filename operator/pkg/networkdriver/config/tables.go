// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"fmt"
	"strconv"
	"time"

	"github.com/cilium/statedb"
	"github.com/cilium/statedb/index"
)

// Names of the operator's tables.
const (
	NodeConfigTableName    = "networkdriver-node-configs"
	ClusterConfigTableName = "networkdriver-cluster-configs"
)

// State is the reconciliation state of a node config.
type State string

// States of a node config.
const (
	// StateInSync means that the node config is up to date.
	StateInSync State = "InSync"
	// StatePending means that the node config is waiting to be written.
	StatePending State = "Pending"
	// StateFailed means that the API server refused the write. The operator retries it.
	StateFailed State = "Failed"
	// StateFrozen means that the node config is no longer reconciled: its cluster config is conflicting or invalid, or
	// its CiliumNode has been missing since the CiliumNode CRD was recreated.
	StateFrozen State = "Frozen"
)

// NodeConfig is a desired node config. Rows are immutable: a change is a new row under the same key.
type NodeConfig struct {
	// Node is the name of the node and of its node config.
	Node string
	// ClusterConfig is the config that manages the node, or from which a frozen node config was created. It is empty if
	// the node config must be deleted, or is written only for networks.
	ClusterConfig string
	// Spec is the digest of the desired spec, or of the actual spec if the node config is frozen.
	Spec  string
	State State
	// WishesPending is true if only the wishes must be written.
	WishesPending bool `json:",omitempty"`
	// Error explains the state Failed.
	Error string `json:",omitempty"`
}

// TableHeader implements [statedb.TableWritable].
func (*NodeConfig) TableHeader() []string {
	return []string{"Node", "ClusterConfig", "Spec", "State", "Error"}
}

// TableRow implements [statedb.TableWritable].
func (n *NodeConfig) TableRow() []string {
	return []string{n.Node, n.ClusterConfig, n.Spec, string(n.State), n.Error}
}

// ClusterConfig is the state of a cluster config. Rows are immutable.
type ClusterConfig struct {
	Name       string
	Created    time.Time
	Generation int64
	// Selector is the node selector in kubectl's notation; empty for all nodes.
	Selector string
	// Spec is the digest of the spec for nodes.
	Spec string
	// Matched, Governed, InSync, Failed and Frozen count nodes. Governed counts the managed nodes, and is 0 in a
	// conflict.
	Matched, Governed, InSync, Failed, Frozen int
	// Winner is the config that takes precedence in a conflict.
	Winner string `json:",omitempty"`
	// Invalid is the validation error, if any.
	Invalid string `json:",omitempty"`
}

// TableHeader implements [statedb.TableWritable].
func (*ClusterConfig) TableHeader() []string {
	return []string{"Name", "Created", "Generation", "Selector", "Matched", "Governed", "InSync", "Failed", "Frozen", "Winner", "Invalid"}
}

// TableRow implements [statedb.TableWritable].
func (c *ClusterConfig) TableRow() []string {
	return []string{c.Name, c.Created.UTC().Format(time.RFC3339), strconv.FormatInt(c.Generation, 10), c.Selector,
		strconv.Itoa(c.Matched), strconv.Itoa(c.Governed), strconv.Itoa(c.InSync), strconv.Itoa(c.Failed), strconv.Itoa(c.Frozen), c.Winner, c.Invalid}
}

var (
	nodeConfigIndex = statedb.Index[*NodeConfig, string]{
		Name:       "node",
		FromObject: func(n *NodeConfig) index.KeySet { return index.NewKeySet(index.String(n.Node)) },
		FromKey:    index.String,
		FromString: index.FromString,
		Unique:     true,
	}
	clusterConfigIndex = statedb.Index[*ClusterConfig, string]{
		Name:       "name",
		FromObject: func(c *ClusterConfig) index.KeySet { return index.NewKeySet(index.String(c.Name)) },
		FromKey:    index.String,
		FromString: index.FromString,
		Unique:     true,
	}

	// NodeConfigByNode queries the desired node configs by the node's name.
	NodeConfigByNode = nodeConfigIndex.Query
)

// tables are the operator's two tables.
type tables struct {
	db             *statedb.DB
	nodeConfigs    statedb.RWTable[*NodeConfig]
	clusterConfigs statedb.RWTable[*ClusterConfig]
}

func newTables(db *statedb.DB) (*tables, error) {
	nodeConfigs, err := statedb.NewTable(db, NodeConfigTableName, nodeConfigIndex)
	if err != nil {
		return nil, fmt.Errorf("table %s: %w", NodeConfigTableName, err)
	}
	clusterConfigs, err := statedb.NewTable(db, ClusterConfigTableName, clusterConfigIndex)
	if err != nil {
		return nil, fmt.Errorf("table %s: %w", ClusterConfigTableName, err)
	}
	return &tables{db: db, nodeConfigs: nodeConfigs, clusterConfigs: clusterConfigs}, nil
}

// clear removes all rows.
func (t *tables) clear() error {
	txn := t.db.WriteTxn(t.nodeConfigs, t.clusterConfigs)
	defer txn.Abort()
	if err := t.nodeConfigs.DeleteAll(txn); err != nil {
		return err
	}
	if err := t.clusterConfigs.DeleteAll(txn); err != nil {
		return err
	}
	txn.Commit()
	return nil
}
