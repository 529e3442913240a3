// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package logonce forwards to internal/util/logonce.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package logonce

import "github.com/cilium/networkdriver/internal/util/logonce"

type Problems[K comparable] = logonce.Problems[K]
