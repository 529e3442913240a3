// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package pause forwards to internal/util/pause.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package pause

import (
	"context"
	"time"

	"github.com/cilium/networkdriver/internal/util/pause"
)

func For(ctx context.Context, d time.Duration) bool {
	return pause.For(ctx, d)
}
