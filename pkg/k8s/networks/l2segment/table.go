// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package l2segment finds the pools that are on the same L2 segment because they have devices of the same physical
// function (PF) on some node. Frames of such devices leave through the same port or are switched inside the NIC.
package l2segment

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// port is a PF of a node.
type port struct{ node, pf string }

func (p port) compare(other port) int {
	return cmp.Or(cmp.Compare(p.node, other.node), cmp.Compare(p.pf, other.pf))
}

// Table records which pools share a PF on each node. A pool counts as one segment across all nodes, so pools that share
// a PF on any node are on the same segment everywhere.
type Table struct {
	mu sync.RWMutex // guards the fields below
	// ofNode maps a node to its shared ports, and each port to the comma-separated names of the pools that share it.
	ofNode map[string]map[port]string
	// sharing is the inverse of ofNode: it maps a list of pools to their shared ports. It has few keys, because nodes
	// of the same type have the same pools.
	sharing map[string]map[port]struct{}
	// links has one entry for each key of the field sharing, sorted by key.
	links []link
}

// link connects pools into one segment. port is the first port that they share.
type link struct {
	key   string
	pools []string
	port  port
}

// NewTable returns an empty table.
func NewTable() *Table {
	return &Table{ofNode: map[string]map[port]string{}, sharing: map[string]map[port]struct{}{}}
}

// Set replaces a node's data with the PFs of each of its pools. Pass nil for a deleted node. Set reports whether the
// results of [Table.Between] may have changed.
func (t *Table) Set(node string, pfs map[string][]string) (changed bool) {
	now := shared(node, pfs)
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.ofNode[node]
	if maps.Equal(before, now) {
		return false
	}
	for p, key := range before {
		delete(t.sharing[key], p)
		if len(t.sharing[key]) == 0 {
			delete(t.sharing, key)
		}
		changed = t.relink(key, p) || changed
	}
	for p, key := range now {
		if t.sharing[key] == nil {
			t.sharing[key] = map[port]struct{}{}
		}
		t.sharing[key][p] = struct{}{}
		changed = t.relink(key, p) || changed
	}
	t.ofNode[node] = now
	if len(now) == 0 {
		delete(t.ofNode, node)
	}
	return changed
}

// shared returns the node's ports that several pools use, with the names of those pools.
func shared(node string, pfs map[string][]string) map[port]string {
	pools := map[port][]string{}
	for _, pool := range slices.Sorted(maps.Keys(pfs)) {
		for _, pf := range pfs[pool] {
			p := port{node, pf}
			pools[p] = append(pools[p], pool)
		}
	}
	ports := map[port]string{}
	for p, names := range pools {
		if len(names) > 1 {
			ports[p] = strings.Join(names, ",") // A pool name cannot contain a comma.
		}
	}
	return ports
}

// relink updates the link for key after a port was added or removed, and reports whether the link changed. The caller
// holds the lock.
func (t *Table) relink(key string, touched port) bool {
	i, found := slices.BinarySearchFunc(t.links, key, func(l link, key string) int { return cmp.Compare(l.key, key) })
	ports := t.sharing[key]
	_, has := ports[touched]
	switch {
	case len(ports) == 0:
		t.links = slices.Delete(t.links, i, i+1)
	case !found:
		t.links = slices.Insert(t.links, i, link{key, strings.Split(key, ","), touched})
	case has && touched.compare(t.links[i].port) < 0:
		t.links[i].port = touched
	case !has && touched == t.links[i].port:
		remaining := slices.Collect(maps.Keys(ports))
		t.links[i].port = slices.MinFunc(remaining, port.compare)
	default:
		return false
	}
	return true
}

// hop records the pool and the port through which the search reached another pool.
type hop struct {
	from string
	port port
}

// Between describes the shortest chain of shared ports from a pool in the first list to a pool in the second, or
// returns "" if there is none. It is a [v2alpha1.SharedSegment].
func (t *Table) Between(pools, others []string) string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	reached := map[string]hop{}
	next := slices.Sorted(slices.Values(pools))
	for _, pool := range next {
		reached[pool] = hop{}
	}
	for len(next) > 0 {
		pool := next[0]
		next = next[1:]
		if slices.Contains(others, pool) {
			return describe(reached, pool)
		}
		for _, l := range t.links {
			if !slices.Contains(l.pools, pool) {
				continue
			}
			for _, other := range l.pools {
				if _, known := reached[other]; !known {
					reached[other] = hop{pool, l.port}
					next = append(next, other)
				}
			}
		}
	}
	return ""
}

// describe describes the chain of hops that leads to pool.
func describe(reached map[string]hop, pool string) string {
	var words []string
	for h := reached[pool]; h.from != ""; h = reached[pool] {
		words = append(words, fmt.Sprintf("pools %s and %s have devices of PF %s on node %s",
			h.from, pool, h.port.pf, h.port.node))
		pool = h.from
	}
	slices.Reverse(words)
	return strings.Join(words, ", ")
}
