// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package ownership forwards to internal/agent/device/ownership.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package ownership

import "github.com/cilium/networkdriver/internal/agent/device/ownership"

type NICs = ownership.NICs

const Program = ownership.Program
