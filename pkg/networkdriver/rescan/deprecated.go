// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package rescan forwards to internal/agent/device/rescan.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package rescan

import (
	"context"
	"log/slog"

	"github.com/cilium/networkdriver/internal/agent/device/rescan"
)

const (
	PollInterval     = rescan.PollInterval
	QuietPeriod      = rescan.QuietPeriod
	MaxSettle        = rescan.MaxSettle
	ResubscribeDelay = rescan.ResubscribeDelay
)

func Run(
	ctx context.Context, log *slog.Logger, watch func(ctx context.Context, notify func()) error, scan func() error,
) error {
	return rescan.Run(ctx, log, watch, scan)
}

func Follow(
	ctx context.Context, log *slog.Logger, watch func(context.Context, func()) error, changed chan<- struct{},
) {
	rescan.Follow(ctx, log, watch, changed)
}

func AwaitName(ctx context.Context, known string, look func() (string, error)) error {
	return rescan.AwaitName(ctx, known, look)
}
