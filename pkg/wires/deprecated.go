// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package wires forwards to internal/l2segment.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package wires

import "github.com/cilium/networkdriver/internal/l2segment"

type Table = l2segment.Table

func NewTable() *Table {
	return l2segment.NewTable()
}
