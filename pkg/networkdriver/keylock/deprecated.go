// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package keylock forwards to internal/util/keylock.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package keylock

import "github.com/cilium/networkdriver/internal/util/keylock"

type Locks[K comparable] = keylock.Locks[K]
