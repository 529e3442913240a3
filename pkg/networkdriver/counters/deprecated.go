// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file forwards released names, some of which are deprecated at their new place too.

// Package counters forwards to internal/agent/health/counters.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package counters

import (
	"log/slog"

	"github.com/cilium/networkdriver/internal/agent/health/counters"
)

type (
	Kernel    = counters.Kernel
	VF        = counters.VF
	Params    = counters.Params
	Collector = counters.Collector
)

func New(p Params) *Collector {
	return counters.New(p)
}

func OpenHost(log *slog.Logger) (Kernel, error) {
	return counters.OpenHost(log)
}
