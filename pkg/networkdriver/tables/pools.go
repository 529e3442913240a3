// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import (
	"slices"
	"strconv"

	"github.com/cilium/statedb"
	"github.com/cilium/statedb/index"
)

// PoolTableName is the name of the table of pools.
const PoolTableName = "networkdriver-pools"

// Pool is a row of the pool table. It lists the devices that the node publishes in one pool.
type Pool struct {
	// Name is the configured name, without the node.
	Name string
	// Devices holds the sorted names of the published devices. Free holds those that are not prepared.
	Devices []string
	Free    []string
}

// Equal reports whether the rows are equal.
func (p *Pool) Equal(other *Pool) bool {
	return p.Name == other.Name && slices.Equal(p.Devices, other.Devices) && slices.Equal(p.Free, other.Free)
}

// TableHeader implements [statedb.TableWritable].
func (p *Pool) TableHeader() []string { return []string{"Name", "Devices", "Free"} }

// TableRow implements [statedb.TableWritable].
func (p *Pool) TableRow() []string {
	return []string{p.Name, strconv.Itoa(len(p.Devices)), strconv.Itoa(len(p.Free))}
}

var poolNameIndex = statedb.Index[*Pool, string]{
	Name:       "name",
	FromObject: func(p *Pool) index.KeySet { return index.NewKeySet(index.String(p.Name)) },
	FromKey:    index.String,
	FromString: index.FromString,
	Unique:     true,
}

// PoolByName queries by the pool's name.
var PoolByName = poolNameIndex.Query

// NewPoolTable registers the table of pools.
func NewPoolTable(db *statedb.DB) (statedb.RWTable[*Pool], error) {
	return statedb.NewTable(db, PoolTableName, poolNameIndex)
}
